//! Checks the small files that fjall reads only when it opens a database. Damage there would otherwise show at the next start, which
//! after a power cut is that of all replicas at once.

use std::fs;
use std::io::{self, Cursor, Read};
use std::path::Path;

use xxhash_rust::xxh3::xxh3_128;

use crate::damage::damaged;
use crate::startup_check::VERSION;

const FORMAT: &[u8] = b"FJL\x03";
/// The folder of fjall's own keyspace, which lists the others.
const META_KEYSPACE: &str = "keyspaces/0";
/// A keyspace's file with the number and the checksum of its present manifest.
pub(crate) const CURRENT: &str = "current";

pub(crate) fn check_format(database: &Path) -> io::Result<()> {
    let path = database.join(VERSION);
    if !fs::read(&path)?.starts_with(FORMAT) {
        return Err(damaged(format!("{} names no format", path.display())));
    }
    Ok(())
}

/// Checks the list of a keyspace's tables.
pub(crate) fn check_manifest(keyspace: &Path) -> io::Result<()> {
    check_current(keyspace, |_| Ok(()))
}

/// Checks fjall's own keyspace, with its tables. fjall gives no handles of those.
pub(crate) fn check_meta_keyspace(database: &Path) -> io::Result<()> {
    let keyspace = database.join(META_KEYSPACE);
    check_current(&keyspace, |manifest| {
        tables_in(manifest)?
            .iter()
            .try_for_each(|(number, checksum)| {
                read_intact(&keyspace.join(format!("tables/{number}")), *checksum).map(drop)
            })
    })
}

fn check_current(keyspace: &Path, check: impl Fn(&[u8]) -> io::Result<()>) -> io::Result<()> {
    let pointer = keyspace.join(CURRENT);
    let named =
        |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", keyspace.display()));
    let current = fs::read(&pointer).map_err(named)?;
    let checked = || {
        let mut fields = current.as_slice();
        let manifest = keyspace.join(format!("v{}", u64::from_le_bytes(take(&mut fields)?)));
        check(&read_intact(
            &manifest,
            u128::from_le_bytes(take(&mut fields)?),
        )?)
    };
    match checked() {
        // A flush or a compaction has replaced the manifest meanwhile.
        Err(_) if fs::read(&pointer)? != current => Ok(()),
        outcome => outcome.map_err(named),
    }
}

fn read_intact(path: &Path, checksum: u128) -> io::Result<Vec<u8>> {
    let bytes = fs::read(path)?;
    if xxh3_128(&bytes) != checksum {
        return Err(damaged(format!(
            "{} does not match its checksum",
            path.display()
        )));
    }
    Ok(bytes)
}

/// The number and the checksum of each table of an intact manifest, as lsm-tree's `version/recovery.rs` reads them.
fn tables_in(manifest: &[u8]) -> io::Result<Vec<(u64, u128)>> {
    let archive = sfa::Reader::from_reader(&mut Cursor::new(manifest)).map_err(io::Error::other)?;
    let section = archive.toc().section(b"tables");
    let mut fields = Cursor::new(manifest);
    fields.set_position(
        section
            .ok_or_else(|| io::Error::other("a manifest has no tables"))?
            .pos(),
    );
    let mut tables = Vec::new();
    let [levels] = take(&mut fields)?;
    for _ in 0..levels {
        let [runs] = take(&mut fields)?;
        for _ in 0..runs {
            for _ in 0..u32::from_le_bytes(take(&mut fields)?) {
                let number = u64::from_le_bytes(take(&mut fields)?);
                let [_checksum_type] = take(&mut fields)?;
                tables.push((number, u128::from_le_bytes(take(&mut fields)?)));
                let _sequence_number: [u8; 8] = take(&mut fields)?;
            }
        }
    }
    Ok(tables)
}

fn take<const N: usize>(from: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes).map(|()| bytes)
}
