//! The earlier version's programs, for `pg_upgrade` of the later one, which runs them.
//!
//! The two versions may lie in different root file systems, each with a C library of its own. The earlier root is then mounted at
//! a folder, and short scripts start its programs with its own loader and libraries:
//!
//! ```text
//!   PLACE/earlier/                  the earlier version's root, while pg_upgrade runs
//!   PLACE/programs/postgres, …      what pg_upgrade takes for the earlier version's programs
//!   PLACE/programs/own/pg_ctl       looks for the server in the folder that it lies in itself
//!   PLACE/programs/own/postgres
//! ```

use std::io;
use std::path::{Path, PathBuf};

use quorate_engines::{EngineError, EngineMountSpec, EngineOsAccount, durable_files};

use crate::installations::PostgresInstall;

/// The old version's programs that `pg_upgrade` runs, apart from `pg_ctl`.
const PROGRAMS: [&str; 3] = ["postgres", "pg_controldata", "pg_resetwal"];
/// Folders that systems keep libraries in, and below which others may be, as in `/usr/lib/x86_64-linux-gnu`.
const LIBRARIES: [&str; 5] = ["/usr/local/lib", "/usr/lib", "/usr/lib64", "/lib", "/lib64"];

/// The folder in which `pg_upgrade` finds the old version's executables, and the mounts that it needs to run them.
pub(super) struct OldVersionBinaries {
    pub(super) bin: PathBuf,
    pub(super) view: EngineMountSpec,
}

impl OldVersionBinaries {
    /// Makes the programs of `old` runnable beside those of `new`, with wrapper scripts in the folder `place` if needed. `visible`
    /// are the host folders that both see.
    pub(super) fn provide(
        old: &PostgresInstall,
        new: &PostgresInstall,
        place: &Path,
        account: &EngineOsAccount,
        visible: &[&Path],
    ) -> Result<OldVersionBinaries, EngineError> {
        let earlier = place.join("earlier");
        let view = new.view(visible).with(old.view(&[]), &earlier);
        if old.place() == new.place() {
            return Ok(OldVersionBinaries {
                bin: old.bin().to_path_buf(),
                view,
            });
        }
        let bin = place.join("programs");
        let own = bin.join("own");
        for folder in [&earlier, &bin, &own] {
            account.make_private_dir(folder)?;
        }
        let failed = || EngineError::io(format!("put programs into {}", bin.display()));
        let loader = DynamicLoader::of(old, &earlier).map_err(failed())?;
        for name in PROGRAMS {
            let script = loader.script(&within(&earlier, &old.program(name)));
            write_program(&bin.join(name), script.as_bytes(), account).map_err(failed())?;
        }
        // Copy `pg_ctl` next to a wrapper script for `postgres`: it runs the server in its own folder, and checks that server's
        // version.
        let control = old.program("pg_ctl");
        let control = old.place().read(&control).map_err(failed())?;
        write_program(&own.join("pg_ctl"), &control, account).map_err(failed())?;
        let server = loader.script(&within(&earlier, &old.program("postgres")));
        write_program(&own.join("postgres"), server.as_bytes(), account).map_err(failed())?;
        let control = loader.script(&own.join("pg_ctl"));
        write_program(&bin.join("pg_ctl"), control.as_bytes(), account).map_err(failed())?;
        Ok(OldVersionBinaries { bin, view })
    }
}

/// The dynamic loader and libraries with which the old version's programs run outside their root file system.
struct DynamicLoader {
    program: PathBuf,
    libraries: String,
}

impl DynamicLoader {
    fn of(old: &PostgresInstall, earlier: &Path) -> io::Result<DynamicLoader> {
        let place = old.place();
        let server = place.read(&old.program("postgres"))?;
        let named = interpreter(&server)
            .ok_or_else(|| io::Error::other("the server's program does not name its loader"))?;
        // Resolve symlinks within the old version's root file system, since absolute ones refer to its top folder.
        let program = within(earlier, &place.resolve(&named)?);
        let prefix = old.bin().parent().unwrap_or(Path::new("/"));
        let mut folders = vec![prefix.join("lib")];
        for folder in LIBRARIES.map(PathBuf::from) {
            let below = place.names(&folder).into_iter();
            let of_processor = below.filter(|name| name.to_string_lossy().contains("-linux-"));
            folders.extend(of_processor.map(|name| folder.join(name)));
            folders.push(folder);
        }
        let mut libraries: Vec<String> = Vec::new();
        for folder in folders {
            let Ok(folder) = place.resolve(&folder) else {
                continue;
            };
            let folder = within(earlier, &folder).to_string_lossy().into_owned();
            if !libraries.contains(&folder) {
                libraries.push(folder);
            }
        }
        Ok(DynamicLoader {
            program,
            libraries: libraries.join(":"),
        })
    }

    fn script(&self, program: &Path) -> String {
        format!(
            "#!/bin/sh\nexec {} --library-path {} {} \"$@\"\n",
            quoted(&self.program.to_string_lossy()),
            quoted(&self.libraries),
            quoted(&program.to_string_lossy())
        )
    }
}

/// Maps a path inside the old version's root to the place where that root is mounted.
fn within(earlier: &Path, inside: &Path) -> PathBuf {
    earlier.join(inside.strip_prefix("/").unwrap_or(inside))
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "'\\''"))
}

fn write_program(path: &Path, bytes: &[u8], account: &EngineOsAccount) -> io::Result<()> {
    durable_files::write_atomically(path, bytes, 0o500, account)
}

/// Reads a program's dynamic loader from its `PT_INTERP` segment. Only 64-bit little-endian ELF is supported.
fn interpreter(program: &[u8]) -> Option<PathBuf> {
    const PT_INTERP: u64 = 3;
    let number = |at: usize, bytes: usize| {
        let bytes = program.get(at..at.checked_add(bytes)?)?.iter().rev();
        Some(bytes.fold(0_u64, |number, byte| number << 8 | u64::from(*byte)))
    };
    let place = |at: usize| usize::try_from(number(at, 8)?).ok();
    if !program.starts_with(b"\x7fELF\x02\x01") {
        return None;
    }
    let table = place(32)?;
    let size = number(54, 2)?;
    let count = number(56, 2)?;
    let size = usize::try_from(size).ok()?;
    let mut headers = (0..usize::try_from(count).ok()?).map(|i| table.saturating_add(i * size));
    let header = headers.find(|at| number(*at, 4) == Some(PT_INTERP))?;
    let from = place(header + 8)?;
    let bytes = place(header + 32)?;
    let text = program.get(from..from.checked_add(bytes)?)?;
    let text = std::str::from_utf8(text).ok()?;
    Some(PathBuf::from(text.trim_end_matches('\0')))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::installations::find_postgres;

    #[test]
    fn a_program_names_its_loader() {
        let own = fs::read("/proc/self/exe").unwrap();
        assert!(interpreter(&own).unwrap().is_file());
        assert_eq!(interpreter(&own[..40]), None);
        assert_eq!(interpreter(b"#!/bin/sh\n"), None);
    }

    #[test]
    fn a_program_is_started_with_the_libraries_of_its_own_root() {
        let found = find_postgres(&[]).expect("PostgreSQL must be installed to run these tests");
        // With `/` as the old version's root file system, the wrapper script runs without any mount.
        let loader = DynamicLoader::of(&found[0], Path::new("/")).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let script = folder.path().join("it's postgres");
        let account = EngineOsAccount::resolve(None).unwrap();
        let text = loader.script(&found[0].program("postgres"));
        write_program(&script, text.as_bytes(), &account).unwrap();
        let said = std::process::Command::new("/bin/sh")
            .arg(&script)
            .arg("--version")
            .output()
            .unwrap();
        let said = String::from_utf8(said.stdout).unwrap();
        assert!(said.contains(&found[0].version().to_string()), "{said}");
    }
}
