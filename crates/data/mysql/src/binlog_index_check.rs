//! Verifies the files that list a server's binary log and relay log. They have no checksum, but a fixed form.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;

use quorate_integrity::{FirstBadPage, PageDamageKind};

const BINLOG: &str = "binlog";
const RELAY_LOG: &str = "relay";

/// The damaged indexes of a data folder. That of the relay log is read only if the server `is_stopped`, as it is rewritten all the
/// time. An index that is missing or unreadable is left to the engine, which then makes one or does not start. Blocks.
#[must_use]
pub fn bad_log_indexes(data: &Path, is_stopped: bool) -> Vec<FirstBadPage> {
    let logs = [Some(BINLOG), is_stopped.then_some(RELAY_LOG)];
    let bad = logs.into_iter().flatten().filter_map(|log| {
        let file = format!("{log}.index");
        let is_bad = || {
            let index = fs::read(data.join(&file))?;
            let is_bad = !is_intact(&index, log, &files_of(data, log)?);
            // A running server may have changed the log meanwhile.
            Ok::<_, io::Error>(is_bad && index == fs::read(data.join(&file))?)
        };
        is_bad().is_ok_and(|is_bad| is_bad).then(|| FirstBadPage {
            file: file.into(),
            page: 0,
            fault: PageDamageKind::Lost,
        })
    });
    bad.collect()
}

/// The names of a log's files, but for empty ones, which only reserve a number.
fn files_of(data: &Path, log: &str) -> io::Result<BTreeSet<String>> {
    let mut files = BTreeSet::new();
    for entry in fs::read_dir(data)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if is_file_of(log, &name) && entry.metadata()?.len() > 0 {
            files.insert(name);
        }
    }
    Ok(files)
}

fn is_file_of(log: &str, name: &str) -> bool {
    let number = name.strip_prefix(log).and_then(|it| it.strip_prefix('.'));
    number.is_some_and(|it| it.len() >= 6 && it.bytes().all(|digit| digit.is_ascii_digit()))
}

/// A crash can leave a name without its file, or a file without its name. Only a changed name leaves both. MySQL lists a name
/// twice if it rotates a log whose open file was deleted.
fn is_intact(index: &[u8], log: &str, files: &BTreeSet<String>) -> bool {
    let Ok(index) = str::from_utf8(index) else {
        return false;
    };
    let name_in = |line: &str| {
        let name = line.strip_suffix('\n')?.rsplit('/').next()?;
        (is_file_of(log, name) && !line.contains('\0')).then(|| name.to_owned())
    };
    let listed: Option<BTreeSet<String>> = index.split_inclusive('\n').map(name_in).collect();
    listed.is_some_and(|listed| {
        let is_unique = listed.len() == index.lines().count();
        log == RELAY_LOG || (is_unique && (listed.is_subset(files) || listed.is_superset(files)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const INDEX: &[u8] = b"./binlog.000007\n./binlog.000008\n";

    fn is_found(index: &[u8], files: &[&str]) -> bool {
        let data = tempfile::tempdir().unwrap();
        fs::write(data.path().join("binlog.index"), index).unwrap();
        fs::write(data.path().join("binlog.010000"), "").unwrap();
        for number in files {
            fs::write(data.path().join(format!("binlog.{number:0>6}")), "log").unwrap();
        }
        !bad_log_indexes(data.path(), true).is_empty()
    }

    #[test]
    fn what_a_crash_or_a_rotation_leaves_is_no_damage() {
        for files in [&["7", "8"][..], &["6", "7", "8"], &["7", "8", "9"], &["8"]] {
            assert!(!is_found(INDEX, files), "{files:?}");
        }
        assert!(!is_found(b"", &[]));
    }

    #[test]
    fn a_changed_byte_or_a_cut_line_is_found() {
        for at in 0..INDEX.len() {
            for byte in [0, !INDEX[at]] {
                let mut index = INDEX.to_vec();
                index[at] = byte;
                assert!(is_found(&index, &["7", "8"]), "byte {at}");
            }
        }
        assert!(is_found(b"./binlog.000007\n./binlog.000009\n", &["7", "8"]));
        assert!(is_found(b"./binlog.000007\n./binlog.000007\n", &["7"]));
        assert!(is_found(&INDEX[..20], &["7", "8"]));
    }
}
