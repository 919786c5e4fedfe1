//! The locales that databases sort by, the same on every host.
//!
//! Indexes depend on the collation order, and C libraries change theirs. So Quorate brings locales of its own, which never
//! change (`locales/`), and new data is made with them. A marker file in the data folder records that, and goes with every copy:
//! data from before, or from a host whose C library cannot read them, stays with the locales of its host.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;
use quorate_engines::{EngineOsAccount, durable_files, make_open_dir};

use crate::server::PostgresNodeContext;

/// The host's locale folder. It follows ours in `LOCPATH`, because older C libraries load `C.UTF-8` from it.
const HOSTS_OWN: &str = "/usr/lib/locale";
/// The bundled locales' folder, inside the modules folder. The number is the version of the bundle.
const FOLDER: &str = "locales-1";
const MARK: &str = "quorate.locales";

macro_rules! packed {
    ($name:literal) => {
        include_bytes!(concat!("../locales/", $name, ".gz"))
    };
}

const CHARACTERS: &[u8] = packed!("ctype");
/// The bundled collation orders, and the locales that use each.
const ORDERS: [(&[u8], &[&str]); 4] = [
    (
        packed!("collate-common"),
        &[
            "en_US", "de_DE", "en_GB", "fr_FR", "it_IT", "nl_NL", "pt_BR", "ru_RU",
        ],
    ),
    (packed!("collate-es"), &["es_ES"]),
    (packed!("collate-ja"), &["ja_JP"]),
    (packed!("collate-ko"), &["ko_KR"]),
];

/// Whether this data folder was created with the bundled locales.
pub(crate) fn are_used(data: &Path) -> bool {
    data.join(MARK).exists()
}

/// Marks a data folder as created with the bundled locales.
pub(crate) fn mark(data: &Path, account: &EngineOsAccount) -> io::Result<()> {
    durable_files::write_atomically(&data.join(MARK), b"1\n", 0o600, account)
}

/// The command prefix that makes a program find the bundled locales.
///
/// # Errors
/// When the bundled locales cannot be put into the folder of modules.
pub(crate) fn before_command(host: &PostgresNodeContext) -> io::Result<Vec<OsString>> {
    let mut variable = OsString::from("LOCPATH=");
    variable.push(provide(&host.modules)?);
    variable.push(":");
    variable.push(HOSTS_OWN);
    Ok(vec!["/usr/bin/env".into(), variable])
}

/// The command prefix that selects Quorate's bundled locales, if this data folder was created with them; otherwise empty.
pub(crate) fn before_command_on(
    host: &PostgresNodeContext,
    data: &Path,
) -> io::Result<Vec<OsString>> {
    if are_used(data) {
        before_command(host)
    } else {
        Ok(Vec::new())
    }
}

/// Unpacks the bundled locales, unless they are already there.
fn provide(modules: &Path) -> io::Result<PathBuf> {
    let folder = modules.join(FOLDER);
    if folder.is_dir() {
        return Ok(folder);
    }
    make_open_dir(modules)?;
    // Unpack under a unique name: other processes may unpack the locales concurrently, and any winner's result will do.
    let growing = modules.join(format!(
        "{FOLDER}.{}-{:x}",
        std::process::id(),
        rand::random::<u32>()
    ));
    make_open_dir(&growing)?;
    let characters = growing.join("characters");
    unpack(CHARACTERS, &characters)?;
    for (number, (order, locales)) in ORDERS.iter().enumerate() {
        let file = growing.join(format!("order-{number}"));
        unpack(order, &file)?;
        for locale in *locales {
            let folder = growing.join(format!("{locale}.utf8"));
            make_open_dir(&folder)?;
            fs::hard_link(&file, folder.join("LC_COLLATE"))?;
            fs::hard_link(&characters, folder.join("LC_CTYPE"))?;
        }
    }
    let taken = fs::rename(&growing, &folder);
    if taken.is_err() {
        durable_files::remove_tree(&growing)?;
    }
    match taken {
        Err(error) if !folder.is_dir() => Err(error),
        _ => Ok(folder),
    }
}

fn unpack(packed: &[u8], to: &Path) -> io::Result<()> {
    let mut bytes = Vec::new();
    GzDecoder::new(packed).read_to_end(&mut bytes)?;
    fs::write(to, bytes)?;
    // Make the locale file readable for the engines, which run as another account.
    fs::set_permissions(to, fs::Permissions::from_mode(0o644))?;
    fs::File::open(to)?.sync_all()
}

fn names() -> Vec<&'static str> {
    ORDERS
        .iter()
        .flat_map(|(_, locales)| *locales)
        .copied()
        .collect()
}

/// The version of the server's C library, which PostgreSQL uses as the collation version.
pub(crate) const LIBRARY_VERSION: &str = "SELECT pg_database_collation_actual_version(oid)
     FROM pg_database WHERE datname = current_database()";

/// SQL that records the server's C library for the database that it runs in, and for that database's collations.
///
/// The bundled locales sort alike under every C library, but PostgreSQL cannot know that: it would warn each connection, and
/// refuse to copy a template. Other locales and ICU keep their warnings, as their order may have changed. The rows are changed
/// directly, because `ALTER COLLATION` would run users' event triggers.
pub(crate) fn refresh_versions() -> String {
    let ours = format!("'^({})[.]utf-?8$'", names().join("|"));
    format!(
        "UPDATE pg_catalog.pg_database SET datcollversion = pg_database_collation_actual_version(oid)
          WHERE CASE WHEN datname = current_database() AND datlocprovider = 'c' AND datcollate ~* {ours}
                     THEN datcollversion <> pg_database_collation_actual_version(oid) END;
         UPDATE pg_catalog.pg_collation SET collversion = pg_collation_actual_version(oid)
          WHERE CASE WHEN collprovider = 'c' AND collcollate ~* {ours}
                     THEN collversion <> pg_collation_actual_version(oid) END;"
    )
}

/// SQL that gives a database a collation for each bundled locale, as `initdb` does for those of the host. Can be run again at any
/// time.
pub(crate) fn collations() -> String {
    format!(
        "DO $do$ DECLARE locale text; name text; BEGIN
             FOREACH locale IN ARRAY string_to_array('{}', ',') LOOP
                 FOREACH name IN ARRAY ARRAY[locale, locale || '.utf8'] LOOP
                     IF NOT EXISTS (SELECT FROM pg_collation WHERE collname = name AND collnamespace = 'pg_catalog'::regnamespace) THEN
                         EXECUTE format('CREATE COLLATION pg_catalog.%I (LOCALE = %L)', name, locale || '.utf8');
                     END IF;
                 END LOOP;
             END LOOP;
         END $do$;",
        names().join(",")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_c_library_sorts_by_them() {
        let folder = tempfile::tempdir().unwrap();
        let places = provide(folder.path()).unwrap();
        assert_eq!(provide(folder.path()).unwrap(), places);
        let sorted = |locale: &str| {
            let mut sort = std::process::Command::new("sort");
            sort.env("LOCPATH", &places)
                .env("LC_ALL", "")
                .env("LC_COLLATE", locale);
            let text = folder.path().join("text");
            fs::write(&text, "B\nz\nb\nñ\na\nn\nC\n").unwrap();
            let output = sort.arg(&text).output().unwrap();
            String::from_utf8(output.stdout).unwrap().replace('\n', "")
        };
        assert_eq!(sorted("en_US.UTF-8"), "abBCnñz");
        assert_eq!(sorted("C"), "BCabnzñ");
        assert!(
            ORDERS
                .iter()
                .flat_map(|(_, l)| *l)
                .all(|l| places.join(format!("{l}.utf8/LC_CTYPE")).is_file())
        );
    }
}
