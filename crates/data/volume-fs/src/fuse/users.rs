//! The user ids that trade places between the volume and the mount.

use fuser::{FileAttr, Request};

use super::serve::Server;
use super::translate::{attr, owner};
use crate::filesystem::Owner;
use crate::inode::Attributes;

impl Server {
    pub(super) fn swapped(&self, uid: u32) -> u32 {
        match self.swapped_users {
            (one, other) | (other, one) if one == uid => other,
            _ => uid,
        }
    }

    pub(super) fn owner(&self, request: &Request) -> Owner {
        Owner {
            uid: self.swapped(request.uid()),
            ..owner(request)
        }
    }

    pub(super) fn attr(&self, attributes: &Attributes) -> FileAttr {
        FileAttr {
            uid: self.swapped(attributes.uid),
            ..attr(attributes)
        }
    }
}
