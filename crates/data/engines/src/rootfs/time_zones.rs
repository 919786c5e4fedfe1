//! Adds the time zones that an engine's image lacks.
//!
//! ```text
//!   MADE/zoneinfo-of-root/    the root's own folder, mounted
//!   MADE/zoneinfo/            links into that, and the missing zones; the engine sees it as /usr/share/zoneinfo
//! ```

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::Path;

use super::mount_tree::{BindMount, bind, during, make_place, make_read_only};
use crate::time_zone_fallbacks::{TimeZoneFallbackSource, missing_zones};

const ZONES: &str = "usr/share/zoneinfo";
const OF_ROOT: &str = "zoneinfo-of-root";

/// Builds a complete time zone folder in `made`, which the engine sees as `made_inside`. None where the container image lacks no
/// zone, or has no such folder: its engine then brings its own zones, or needs none.
pub(super) fn complete(
    image: &Path,
    made: &Path,
    made_inside: &Path,
) -> io::Result<Option<BindMount>> {
    let mut way = Path::new(ZONES)
        .ancestors()
        .filter(|at| *at != Path::new(""));
    if !way.all(|at| fs::symlink_metadata(image.join(at)).is_ok_and(|found| found.is_dir())) {
        return Ok(None);
    }
    let own = image.join(ZONES);
    let mut missing = missing_zones(|name| fs::symlink_metadata(own.join(name)).is_ok());
    // In a root of merely unpacked packages, `localtime` is a dangling symlink, on which PostgreSQL fails to list time zones.
    if own.join("localtime").is_symlink()
        && fs::symlink_metadata(image.join("etc/localtime")).is_err()
    {
        missing.push(("localtime", TimeZoneFallbackSource::Alias("Etc/UTC")));
    }
    if missing.is_empty() {
        return Ok(None);
    }
    let mounted = made.join(OF_ROOT);
    let zones = made.join("zoneinfo");
    make_place(&mounted, true)?;
    bind(&own, &mounted)?;
    make_read_only(&mounted)?;
    let inside = made_inside.join(OF_ROOT);
    let names: Vec<&Path> = missing.iter().map(|(name, _)| Path::new(name)).collect();
    link_folder(&own, &zones, &inside, Path::new(""), &names)?;
    for (name, source) in missing {
        let file = zones.join(name);
        make_place(&file, false)?;
        let added = match source {
            TimeZoneFallbackSource::Alias(other) => {
                fs::remove_file(&file).and_then(|()| symlink(inside.join(other), &file))
            }
            TimeZoneFallbackSource::Bundled(rules) => fs::write(&file, rules),
        };
        added.map_err(during("add the time zone", Path::new(name)))?;
    }
    Ok(Some(BindMount {
        at: ZONES.into(),
        source: zones,
        is_folder: true,
    }))
}

/// Symlinks the entries of one of the container image's time zone folders into `zones`. Folders that must receive a missing zone
/// are not linked, so nothing is written through a symlink.
fn link_folder(
    own: &Path,
    zones: &Path,
    inside: &Path,
    folder: &Path,
    missing: &[&Path],
) -> io::Result<()> {
    make_place(&zones.join(folder), true)?;
    for entry in fs::read_dir(own.join(folder))? {
        let entry = entry?;
        let at = folder.join(entry.file_name());
        if !missing.iter().any(|name| name.starts_with(&at)) {
            symlink(inside.join(&at), zones.join(&at))?;
        } else if entry.file_type()?.is_dir() {
            link_folder(own, zones, inside, &at, missing)?;
        }
    }
    Ok(())
}
