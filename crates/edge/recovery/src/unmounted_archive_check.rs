//! Tells an archive that is not mounted from one that was emptied, by the mount point that a node last found it on.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

const FILE: &str = "archive-mount";
const FORMAT: u32 = 1;

#[derive(PartialEq, Serialize, Deserialize)]
struct LastArchiveMountPoint {
    format: u32,
    archive: PathBuf,
    mount: PathBuf,
}

/// The innermost mount point above a folder, in the text of `/proc/self/mountinfo`.
fn mount_of<'a>(folder: &'a Path, mounts: &str) -> Option<&'a Path> {
    let escape = |letter: char| match letter {
        ' ' | '\t' | '\n' | '\\' => format!("\\{:03o}", u32::from(letter)),
        _ => letter.to_string(),
    };
    folder.ancestors().find(|above| {
        let escaped: String = above.to_string_lossy().chars().map(escape).collect();
        mounts
            .lines()
            .any(|line| line.split(' ').nth(4) == Some(&escaped))
    })
}

fn mounts() -> io::Result<String> {
    Ok(String::from_utf8_lossy(&std::fs::read("/proc/self/mountinfo")?).into_owned())
}

/// A note that is missing or damaged proves nothing.
fn read(node: &Path) -> Option<LastArchiveMountPoint> {
    let note: LastArchiveMountPoint =
        serde_json::from_slice(&std::fs::read(node.join(FILE)).ok()?).ok()?;
    (note.format == FORMAT).then_some(note)
}

/// Notes in a node's folder where the archive is mounted, now that it has the region's backups.
pub(crate) fn note_mount(node: &Path, archive: &Path) -> io::Result<()> {
    let mount = mount_of(archive, &mounts()?)
        .unwrap_or(Path::new("/"))
        .to_owned();
    let note = LastArchiveMountPoint {
        format: FORMAT,
        archive: archive.to_owned(),
        mount,
    };
    if read(node).as_ref() == Some(&note) {
        return Ok(());
    }
    std::fs::write(node.join(FILE), serde_json::to_vec(&note)?)?;
    [&node.join(FILE), node]
        .iter()
        .try_for_each(|path| std::fs::File::open(path)?.sync_all())
}

/// A sentence for the operator if the file system that had the archive is not mounted.
pub(crate) fn missing_mount(node: &Path, archive: &Path) -> io::Result<Option<String>> {
    let Some(LastArchiveMountPoint { mount, .. }) =
        read(node).filter(|note| note.archive == archive)
    else {
        return Ok(None);
    };
    Ok((mount_of(&mount, &mounts()?) != Some(&mount)).then(|| {
        format!(
            "{} is not mounted, and had the archive. If that is lost for good, remove {}",
            mount.display(),
            node.join(FILE).display()
        )
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_mount_point_counts() {
        let mounts =
            "21 1 8:1 / / rw - ext4 a rw\n22 21 0:5 / /mnt/our\\040backups rw - nfs b rw\n";
        for (folder, mount) in [
            ("/mnt/our backups/shop", "/mnt/our backups"),
            ("/mnt/our", "/"),
        ] {
            assert_eq!(mount_of(Path::new(folder), mounts), Some(Path::new(mount)));
        }
    }

    #[test]
    fn only_the_noted_archive_misses_its_mount() {
        let node = tempfile::tempdir().unwrap();
        let (node, archive) = (node.path(), Path::new("/nowhere/archive"));
        std::fs::write(
            node.join(FILE),
            r#"{"format":1,"archive":"/nowhere/archive","mount":"/nowhere"}"#,
        )
        .unwrap();
        assert!(missing_mount(node, archive).unwrap().is_some());
        assert_eq!(
            missing_mount(node, Path::new("/nowhere/other")).unwrap(),
            None
        );
        note_mount(node, archive).unwrap();
        assert_eq!(missing_mount(node, archive).unwrap(), None);
    }
}
