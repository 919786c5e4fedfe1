//! Captures the version output of an engine's program.

use std::io;
use std::process::Command;

/// Maximum attempts to run an engine's executable for its version. A kill says nothing about the installation: the OOM killer may
/// pick any process.
const TRIES: usize = 5;

/// Runs the command and returns its output. If it fails without any, the error carries its stderr.
pub fn output_of(command: &mut Command) -> io::Result<String> {
    let mut tries = 0;
    loop {
        let said = command.output()?;
        tries += 1;
        if said.status.code().is_none() && tries < TRIES {
            continue;
        }
        if said.status.success() || !said.stdout.is_empty() {
            return Ok(String::from_utf8_lossy(&said.stdout).into_owned());
        }
        let complaint = String::from_utf8_lossy(&said.stderr);
        return Err(io::Error::other(format!(
            "{}: {}",
            said.status,
            complaint.trim()
        )));
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn one_that_was_killed_is_asked_again() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("server");
        let marks = folder.path().join("marks");
        let script = format!(
            "#!/bin/sh\necho >>'{0}'; [ $(wc -l <'{0}') -gt 2 ] || kill -9 $$; echo version 7\n",
            marks.display()
        );
        fs::write(&program, script).unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        assert_eq!(
            output_of(&mut Command::new(&program)).unwrap(),
            "version 7\n"
        );
        assert!(output_of(&mut Command::new(folder.path().join("none"))).is_err());
        let refused = output_of(Command::new("sh").args(["-c", "echo no right >&2; exit 3"]));
        assert!(refused.unwrap_err().to_string().ends_with("3: no right"));
    }
}
