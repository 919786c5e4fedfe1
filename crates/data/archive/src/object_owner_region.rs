//! Object ownership in an archive that several regions share. Each data file's name carries the id of the region history that wrote
//! it, and only its owner deletes an object.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::archive::Archive;
use crate::error::ArchiveError;
use crate::name::ObjectName;
use crate::object_metadata::ObjectDataFileName;

/// How long an operation waits, just after startup, for the process to learn which objects it owns.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(10);

/// A process's identity as a writer of the archive, and the set of archive objects that it may delete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchiveObjectOwnership {
    /// The id with which this process tags the archive objects that it stores, so that their owner is known.
    pub mark: Option<u32>,
    /// The owner tags of the archive objects that this process may delete, or why they are unknown. `None` stands for objects of
    /// older releases, which have no tag.
    pub owns: Result<BTreeSet<Option<u32>>, String>,
}

impl Default for ArchiveObjectOwnership {
    fn default() -> ArchiveObjectOwnership {
        ArchiveObjectOwnership {
            mark: None,
            owns: Ok(BTreeSet::from([None])),
        }
    }
}

impl Archive {
    /// Sets this process's identity as a writer and owner of archive objects, for this handle and all its clones.
    pub fn set_owner(&self, owner: ArchiveObjectOwnership) {
        self.owner().send_replace(owner);
    }

    /// The owner tags of the archive objects that this process may delete. Waits briefly if they are not known yet.
    ///
    /// # Errors
    /// [`ArchiveError::Unreachable`] while they are not known.
    pub async fn owned(&self) -> Result<BTreeSet<Option<u32>>, ArchiveError> {
        let mut owner = self.owner().subscribe();
        let known = owner.wait_for(|owner| owner.owns.is_ok());
        // A timeout needs no handling: the code below checks whether the objects' ownership is known.
        drop(tokio::time::timeout(CONFIRMATION_WAIT, known).await);
        let owns = self.owner().borrow().owns.clone();
        if owns.is_err() {
            // If the archive's bucket failed its health check, report that: it is why the objects' ownership is unknown.
            self.check_fit()?;
        }
        owns.map_err(|detail| ArchiveError::Unreachable {
            doing: format!("checking whether another region has written to {self}"),
            detail,
        })
    }

    /// The owner tag with which an archive object was stored, if it has one.
    ///
    /// # Errors
    /// As [`Archive::head`].
    pub async fn owner_tag_of(&self, name: &ObjectName) -> Result<Option<u32>, ArchiveError> {
        Ok(self.described(name).await?.data.mark())
    }

    pub(crate) fn new_data_id(&self) -> Result<ObjectDataFileName, ArchiveError> {
        ObjectDataFileName::random(self.owner().borrow().mark)
    }
}
