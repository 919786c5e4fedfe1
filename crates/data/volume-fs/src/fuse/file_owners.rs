//! The owners of files, as the volume stores them and as the mount shows them.

use fuser::FileAttr;

use super::serve::FuseServer;
use super::translate::attr;
use crate::filesystem::NewFileOwner;
use crate::inode::FileAttributes;

impl FuseServer {
    pub(super) fn stored_uid(&self, uid: u32) -> u32 {
        match self.user {
            Some(user) if user.uid == uid => user.stored_uid,
            _ => uid,
        }
    }

    pub(super) fn stored_owner(&self, owner: fuser::Owner) -> NewFileOwner {
        NewFileOwner {
            uid: self.stored_uid(owner.uid),
            gid: owner.gid,
        }
    }

    pub(super) fn attr(&self, attributes: &FileAttributes) -> FileAttr {
        match self.user {
            Some(user) if attributes.uid != 0 => FileAttr {
                uid: user.uid,
                gid: user.gid,
                ..attr(attributes)
            },
            _ => attr(attributes),
        }
    }
}
