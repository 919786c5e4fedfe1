//! Permanently fences the nodes lost in a disaster, and issues identities to their replacements.

use std::path::Path;

use quorate_base::NodeId;
use quorate_installation::region_setup::make_open_folder;
use quorate_region::{
    AddressAndRevocationRecord, CachedNodeDirectory, CertificateAuthority, InitialRegionLayout,
    ProcessRole, ProcessTlsIdentity,
};

/// How far a disaster recovery advances the node directory's version and the join tokens' generations. It must pass any value that
/// the lost catalog reached after its last surviving copy.
pub(crate) const GAP: u32 = 1_000;

/// Revokes all earlier join tokens of these nodes and of their hosts' gateways.
pub(crate) fn revoke_tokens<'a>(
    directory: &mut AddressAndRevocationRecord,
    nodes: impl IntoIterator<Item = &'a NodeId>,
    gap: u32,
) {
    directory.version += u64::from(gap);
    for node in nodes {
        directory.refuse(&ProcessRole::Node(node.clone()), gap);
        directory.refuse(&ProcessRole::gateway_of(node), gap);
    }
}

/// Reads the cached directory of nodes, which a process uses until it reaches the catalog.
pub(crate) fn directory_in(folder: &Path) -> std::io::Result<CachedNodeDirectory> {
    let known = CachedNodeDirectory::default();
    known.keep_in(folder.join("directory"))?;
    Ok(known)
}

/// Writes a new identity that the region's directory of nodes accepts, and a copy of that directory beside it.
pub(crate) fn issue(
    ca: &CertificateAuthority,
    map: &InitialRegionLayout,
    directory: &AddressAndRevocationRecord,
    role: ProcessRole,
    file: &Path,
) -> anyhow::Result<()> {
    let folder = file.parent().expect("an identity lies in a folder");
    make_open_folder(folder)?;
    directory_in(folder)?.learn(directory)?;
    let generation = directory.generations(&role.certificate_name()).issued;
    Ok(ProcessTlsIdentity::issue(ca, map, role, generation)?.save(file)?)
}
