//! Our entries in the hosts file, for hosts whose resolver cannot forward to our DNS server.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::path::Path;

const BEGIN: &str =
    "# Quorate's endpoints: kept by the gateway, taken out by `quorate dns --remove`";
const END: &str = "# End of Quorate's endpoints";

/// Updates Quorate's entries in the hosts file, if they have changed.
pub(super) fn keep(file: &Path, names: &BTreeMap<String, IpAddr>) -> io::Result<()> {
    let mut lines = format!("{BEGIN}\n");
    for (name, address) in names {
        writeln!(lines, "{address} {name}").map_err(io::Error::other)?;
    }
    writeln!(lines, "{END}").map_err(io::Error::other)?;
    rewrite(file, &lines)
}

/// Removes Quorate's entries from the hosts file.
///
/// # Errors
/// When the file cannot be read or written.
pub fn remove_hosts(file: &Path) -> io::Result<()> {
    rewrite(file, "")
}

fn rewrite(file: &Path, lines: &str) -> io::Result<()> {
    let before = std::fs::read_to_string(file)?;
    let after = with_lines(&before, lines);
    if after == before {
        return Ok(());
    }
    // Overwrite the hosts file in place: in containers it is a mount, which cannot be replaced. Truncate last, so that concurrent
    // readers find every name.
    let mut file = OpenOptions::new().write(true).open(file)?;
    file.write_all(after.as_bytes())?;
    file.set_len(after.len() as u64)?;
    file.sync_all()
}

/// Returns the hosts file's text with Quorate's block replaced by `lines`. A block without an end marker, left by a torn write,
/// extends to the end.
fn with_lines(text: &str, lines: &str) -> String {
    let (before, rest) = text.split_once(BEGIN).unwrap_or((text, ""));
    let after = rest.split_once(END).map_or("", |(_, after)| after);
    let after = after.strip_prefix('\n').unwrap_or(after);
    let gap = if before.is_empty() || before.ends_with('\n') || lines.is_empty() {
        ""
    } else {
        "\n"
    };
    format!("{before}{gap}{lines}{after}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_lines_change() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("hosts");
        for own in ["127.0.0.1 localhost\n", "127.0.0.1 localhost", ""] {
            std::fs::write(&file, own).unwrap();
            let text = || std::fs::read_to_string(&file).unwrap();
            for ip in [[127, 0, 0, 1], [127, 77, 0, 1]] {
                keep(&file, &BTreeMap::from([("db1.x".to_owned(), ip.into())])).unwrap();
                let ours = format!("{} db1.x", IpAddr::from(ip));
                assert_eq!(text().lines().filter(|line| *line == ours).count(), 1);
                assert_eq!(text().matches(BEGIN).count(), 1);
                assert!(text().starts_with(own));
            }
            std::fs::write(&file, text() + "10.0.0.1 other\n").unwrap();
            remove_hosts(&file).unwrap();
            let left = text();
            assert_eq!(
                left.trim(),
                format!("{}\n10.0.0.1 other", own.trim()).trim()
            );
        }
    }
}
