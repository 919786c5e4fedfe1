//! Fences lost nodes permanently, and gives their successors an identity.

use std::path::Path;

use quorate_base::NodeId;
use quorate_installation::region_setup::make_open_folder;
use quorate_region::{
    CertificateAuthority, Directory, Identity, KnownDirectory, PeerRole, RegionMap,
};

/// The lost catalog may have gone further than the copy that is left. Versions and generations jump past whatever it reached.
pub(crate) const GAP: u32 = 1_000;

/// Refuses all tokens that these nodes and their hosts' gateways have had.
pub(crate) fn shut_out<'a>(
    directory: &mut Directory,
    nodes: impl IntoIterator<Item = &'a NodeId>,
    gap: u32,
) {
    directory.version += u64::from(gap);
    for node in nodes {
        directory.refuse(&PeerRole::Node(node.clone()), gap);
        directory.refuse(&PeerRole::gateway_of(node), gap);
    }
}

/// The directory that a process keeps in its folder, and goes by before it reaches the catalog.
pub(crate) fn directory_in(folder: &Path) -> std::io::Result<KnownDirectory> {
    let known = KnownDirectory::default();
    known.keep_in(folder.join("directory"))?;
    Ok(known)
}

/// Writes an identity that the directory accepts, and the directory beside it.
pub(crate) fn issue(
    ca: &CertificateAuthority,
    map: &RegionMap,
    directory: &Directory,
    role: PeerRole,
    file: &Path,
) -> anyhow::Result<()> {
    let folder = file.parent().expect("an identity lies in a folder");
    make_open_folder(folder)?;
    directory_in(folder)?.learn(directory)?;
    let generation = directory.generations(&role.certificate_name()).issued;
    Ok(Identity::issue(ca, map, role, generation)?.save(file)?)
}
