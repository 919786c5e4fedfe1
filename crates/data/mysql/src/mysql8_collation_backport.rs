//! MySQL 8's usual collation, for servers that do not have it: dumps of MySQL 8 name it in every table.
//!
//! MariaDB has the collation from 11.4.5 on, under MySQL's id, so existing tables keep working after an upgrade. Older servers
//! load it from a definition beside those of its installation. It sorts by Unicode 5.2 then, where MySQL goes by 9.0.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use quorate_engines::quorate_plugin_folder::{is_first_failure, make_folder, write_file};
use quorate_engines::{EngineHostOrRootfs, durable_files};

use crate::install::MysqlVersion;
use crate::server::MysqlEnvironment;
use crate::server_extensions::own_folder;

/// The first MariaDB version with MySQL 8's default collation built in.
const BUILT_IN: MysqlVersion = MysqlVersion(11, 4, 5);
/// The name of the file that lists a server's collations. The next constant is its closing tag.
const INDEX: &str = "Index.xml";
const END: &str = "</charsets>";
const DESCRIPTION: &str = r#"<charset name="utf8mb4">
  <collation name="utf8mb4_0900_ai_ci" id="255" version="5.2.0">
    <flag>nopad</flag>
    <rules></rules>
  </collation>
</charset>
"#;

/// Provides a collations folder that adds MySQL 8's default collation. None if the server has it built in, or the folder cannot
/// be created.
pub(crate) fn provide(host: &MysqlEnvironment) -> Option<PathBuf> {
    if host.install.version >= BUILT_IN {
        return None;
    }
    let folder = host
        .modules
        .join(format!("charsets-{}", host.install.version));
    if folder.is_dir() {
        return Some(folder);
    }
    let made = own_folder(host, "character-sets-dir").and_then(|own| {
        let own =
            own.ok_or_else(|| io::Error::other("its help output names no folder of collations"))?;
        make(&host.install.place, &own, &host.modules, &folder)
    });
    match made {
        Ok(()) => Some(folder),
        Err(error) => {
            if is_first_failure(&folder) {
                let version = host.install.version;
                tracing::warn!(%error, "MariaDB {version} runs without the collation utf8mb4_0900_ai_ci");
            }
            None
        }
    }
}

/// Builds a collations folder: symlinks to the installation's files, and a copy of its index with our collation added.
fn make(place: &EngineHostOrRootfs, own: &Path, modules: &Path, folder: &Path) -> io::Result<()> {
    let index = String::from_utf8(place.read(&own.join(INDEX))?).map_err(io::Error::other)?;
    let (before, after) = index
        .rsplit_once(END)
        .ok_or_else(|| io::Error::other(format!("{INDEX} does not end as expected")))?;
    let unfinished = folder.with_extension(std::process::id().to_string());
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished)?;
    }
    make_folder(modules)?;
    make_folder(&unfinished)?;
    for file in place.names(own) {
        if file != INDEX {
            symlink(own.join(&file), unfinished.join(&file))?;
        }
    }
    let index = format!("{before}{DESCRIPTION}{END}{after}");
    write_file(&unfinished.join(INDEX), index.as_bytes())?;
    match fs::rename(&unfinished, folder) {
        // Another server that starts at the same time has created the folder.
        Err(_) if folder.is_dir() => fs::remove_dir_all(&unfinished),
        renamed => renamed.and_then(|()| durable_files::sync_parent(folder)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_index_has_one_collation_more_and_all_else_is_the_installations() {
        let place = tempfile::tempdir().unwrap();
        let own = place.path().join("own");
        let modules = place.path().join("modules");
        fs::create_dir(&own).unwrap();
        fs::write(own.join("latin2.xml"), "latin2").unwrap();
        fs::write(own.join(INDEX), "<charsets>\n</charsets>\n").unwrap();
        let folder = modules.join("charsets");
        make(&EngineHostOrRootfs::default(), &own, &modules, &folder).unwrap();
        let index = fs::read_to_string(folder.join(INDEX)).unwrap();
        assert!(index.contains("utf8mb4_0900_ai_ci") && index.ends_with("</charsets>\n"));
        assert_eq!(
            fs::read_to_string(folder.join("latin2.xml")).unwrap(),
            "latin2"
        );
    }
}
