//! Decides which paths each of a node's engines may reach.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::{Sandbox, SandboxMechanisms};
use crate::rootfs::EngineMountSpec;

/// The host's system folders, which every sandboxed engine may read. The last three hold data that symlinks below `/usr` and `/etc`
/// point to.
pub(super) const SYSTEM: [&str; 10] = [
    "/etc",
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib64",
    "/nix/store",
    "/var/cache/postgresql",
    "/var/lib/mecab",
    "/var/lib/ca-certificates",
];
/// The subfolders of an installation prefix that an engine may read. The prefix itself is not exposed: it may be a user's home.
const OF_PREFIX: [&str; 8] = [
    "bin", "sbin", "libexec", "scripts", "lib", "lib64", "share", "ssl",
];

/// The sandbox settings for one node's database engines. Each engine has a **home**: the folder `NODE/KIND/NAME` that it works in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SandboxSettings {
    /// The active confinement mechanisms.
    pub mechanisms: SandboxMechanisms,
    /// The node's folder, as an absolute path.
    pub node: PathBuf,
    /// Further paths that the host's engines may read.
    pub readable: Vec<PathBuf>,
    /// Paths that engines must not see even inside an exposed system folder, such as the data folder and the archive. Below `/etc`
    /// only the files' modes protect them.
    pub hidden: Vec<PathBuf>,
}

impl SandboxSettings {
    /// The engine's working folder (home) that contains a path, if any.
    pub(crate) fn home_of<'p>(&self, path: &'p Path) -> Option<&'p Path> {
        path.ancestors()
            .find(|home| home.ancestors().nth(2) == Some(&self.node))
    }

    /// The sandbox of a command that works in `workdir`. The folders of all engines' sockets lie in `sockets`.
    pub(crate) fn sandbox(
        &self,
        workdir: &Path,
        view: &EngineMountSpec,
        sockets: &Path,
    ) -> io::Result<Sandbox> {
        let outside = || io::Error::other(format!("{} is no member's folder", workdir.display()));
        let home = self.home_of(workdir).ok_or_else(outside)?;
        let others = view
            .visible
            .iter()
            .filter(|path| !path.starts_with(home))
            .cloned();
        let (visible_sockets, shared): (Vec<_>, _) =
            others.partition(|path| path.starts_with(sockets));
        let hidden = self
            .hidden
            .iter()
            .map(PathBuf::as_path)
            .chain([&self.node, sockets]);
        let hidden: Vec<_> = hidden
            .filter_map(real)
            .filter(|path| !path.starts_with("/etc"))
            .collect();
        let mut wanted: Vec<PathBuf> = SYSTEM.map(Into::into).to_vec();
        wanted.extend(self.readable.iter().cloned().chain(resolver()));
        for program in &view.programs {
            wanted.extend(installation(program));
            wanted.extend(
                real(program)
                    .iter()
                    .flat_map(|program| installation(program)),
            );
        }
        wanted.sort();
        wanted.dedup_by(|inner, outer| inner.starts_with(outer));
        let mut programs = Vec::new();
        for path in wanted {
            add_around(path, &hidden, &mut programs)?;
        }
        Ok(Sandbox {
            mechanisms: self.mechanisms,
            signals_outside: view.signals_server,
            is_offline: view.is_offline,
            own: [home.to_path_buf()]
                .into_iter()
                .chain(visible_sockets)
                .collect(),
            shared,
            programs,
        })
    }
}

/// Canonicalizes a path; none if it does not exist or is inaccessible.
fn real(path: &Path) -> Option<PathBuf> {
    fs::canonicalize(path).ok()
}

/// The path to expose for DNS resolution: the target of `/etc/resolv.conf`. A resolver replaces that file, so its own folder below
/// `/run` is exposed whole.
fn resolver() -> Option<PathBuf> {
    let file = real(Path::new("/etc/resolv.conf"))?;
    let folder = file
        .parent()
        .filter(|folder| folder.starts_with("/run") && *folder != Path::new("/run"));
    Some(folder.unwrap_or(&file).to_path_buf())
}

/// The folders of an executable's installation, which its sandbox must be able to read.
fn installation(program: &Path) -> Vec<PathBuf> {
    let folder = program.parent().unwrap_or(program);
    let prefix = folder
        .parent()
        .filter(|_| OF_PREFIX.iter().any(|part| folder.ends_with(part)));
    let parts = prefix
        .into_iter()
        .flat_map(|prefix| OF_PREFIX.map(|part| prefix.join(part)));
    // For packages unpacked into a folder, expose their whole `usr` tree.
    let unpacked = folder.ancestors().find(|above| above.ends_with("usr"));
    parts
        .chain([unpacked.unwrap_or(folder).to_path_buf()])
        .collect()
}

/// Adds a path to the allowed list. If it contains hidden paths, adds only the entries around them.
fn add_around(path: PathBuf, hidden: &[PathBuf], to: &mut Vec<PathBuf>) -> io::Result<()> {
    let Some(target) =
        real(&path).filter(|target| !hidden.iter().any(|one| target.starts_with(one)))
    else {
        return Ok(());
    };
    if !hidden.iter().any(|one| one.starts_with(&target)) {
        to.push(path);
        return Ok(());
    }
    for entry in fs::read_dir(path)? {
        let inner = entry?.path();
        // A symlink to an ancestor would recurse forever.
        if real(&inner).is_some_and(|inner| !target.starts_with(inner)) {
            add_around(inner, hidden, to)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rootfs::EngineHostOrRootfs;

    #[test]
    fn a_data_folder_among_the_programs_stays_hidden() {
        let prefix = tempfile::tempdir().unwrap();
        let at = |path: &str| prefix.path().join(path);
        for folder in [
            "bin",
            "letters",
            "share/postgresql",
            "share/quorate/node/members/db-1/data",
        ] {
            fs::create_dir_all(at(folder)).unwrap();
        }
        std::os::unix::fs::symlink("quorate", at("share/link")).unwrap();
        std::os::unix::fs::symlink("..", at("share/up")).unwrap();
        let confinement = SandboxSettings {
            mechanisms: SandboxMechanisms::default(),
            node: at("share/quorate/node"),
            readable: Vec::new(),
            hidden: vec![at("share/quorate")],
        };
        let home = confinement.node.join("members/db-1");
        let modules = confinement.node.join("modules");
        let view = EngineHostOrRootfs::default()
            .view(&[&at("bin/postgres")], &[&home, &at("run/1"), &modules]);
        let mut sandbox = confinement
            .sandbox(&home.join("data"), &view, &at("run"))
            .unwrap();
        sandbox
            .programs
            .retain(|path| path.starts_with(prefix.path()));
        assert_eq!(sandbox.programs, [at("bin"), at("share/postgresql")]);
        assert_eq!(
            (sandbox.own, sandbox.shared),
            (vec![home, at("run/1")], vec![modules])
        );
        assert!(
            confinement
                .sandbox(&confinement.node, &view, &at("run"))
                .is_err()
        );
    }
}
