//! The owners of files, as the volume stores them and as the mount shows them.

use fuser::FileAttr;

use super::serve::Server;
use super::translate::attr;
use crate::filesystem::Owner;
use crate::inode::Attributes;

impl Server {
    pub(super) fn stored_uid(&self, uid: u32) -> u32 {
        match self.user {
            Some(user) if user.uid == uid => user.stored_uid,
            _ => uid,
        }
    }

    pub(super) fn stored_owner(&self, owner: fuser::Owner) -> Owner {
        Owner {
            uid: self.stored_uid(owner.uid),
            gid: owner.gid,
        }
    }

    pub(super) fn attr(&self, attributes: &Attributes) -> FileAttr {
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
