//! The two locations (slots) in a member's folder for a mount and its engine. The second is used only when a reader's engine is
//! replaced.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use quorate_engines::remove_leftovers;
use quorate_volume_fs::fuse::force_unmount;

use crate::agent::member_state::LocalMemberState;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MemberMountSlot {
    First,
    Second,
}

impl MemberMountSlot {
    pub(super) fn other(self) -> MemberMountSlot {
        match self {
            MemberMountSlot::First => MemberMountSlot::Second,
            MemberMountSlot::Second => MemberMountSlot::First,
        }
    }

    /// A unique name for an Aurora instance's mount and engine in this slot (mount location). It must differ between slots, because
    /// a writer disconnects a replica when another connects with the same id.
    pub(super) fn name(self, resource_id: &str) -> String {
        match self {
            MemberMountSlot::First => resource_id.to_owned(),
            MemberMountSlot::Second => format!("{resource_id}/second"),
        }
    }

    pub(super) fn folder(self, member: &Path) -> PathBuf {
        match self {
            MemberMountSlot::First => member.to_owned(),
            MemberMountSlot::Second => member.join("second"),
        }
    }
}

impl LocalMemberState {
    pub(super) fn mountpoint(&self, slot: MemberMountSlot) -> PathBuf {
        slot.folder(self.paths.root()).join("data")
    }

    /// The overlay file, which holds a reader's local writes.
    pub(super) fn overlay(&self, slot: MemberMountSlot) -> PathBuf {
        slot.folder(self.paths.root()).join("overlay")
    }

    /// Removes the leftovers of an ended mount and its engine, including those from before this node restarted.
    pub(super) fn clear_slot(&self, slot: MemberMountSlot) {
        let folder = slot.folder(self.paths.root());
        if !folder.exists() {
            return;
        }
        force_unmount(&self.mountpoint(slot));
        let removed = remove_leftovers(&folder, &self.host.base.account)
            .and_then(|()| std::fs::remove_file(self.overlay(slot)));
        if let Err(error) = removed
            && error.kind() != ErrorKind::NotFound
        {
            tracing::warn!(resource = %self.resource_id, %error, "the files of a former reader cannot be removed");
        }
    }
}
