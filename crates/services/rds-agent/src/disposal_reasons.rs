//! Why a member's data may go, as the gate for such steps wants to know it (`docs/design/damage.md`).

use quorate_control::View;
use quorate_disposal::{CopyOwner, DisposalReason};
use quorate_engines::EngineError;
use quorate_rds::model::{Instance, InstanceStatus};

use crate::member_state::LocalMember;

pub(crate) const FRESH_COPY: &str = "a fresh copy replaced it";

/// Whether the owner of a retired copy is an instance that has failed. The copy may then be the best that is left.
#[must_use]
pub fn has_failed(catalog: &View, owner: &CopyOwner) -> bool {
    let is_failed = |it: &Instance| {
        matches!(owner, CopyOwner::Instance(id) if *id == it.resource_id)
            && it.status == InstanceStatus::Failed
    };
    !matches!(catalog.find(is_failed), Ok(None))
}

impl LocalMember {
    pub(crate) fn owner(&self) -> CopyOwner {
        CopyOwner::Instance(self.resource_id.clone())
    }

    /// The disposal of data that goes without the user's wish. `why` completes "It was retired, because".
    pub(crate) fn replaced(&self, why: impl Into<String>) -> DisposalReason {
        DisposalReason::Replaced {
            retired: self.host.retired(),
            owner: self.owner(),
            member: self.resource_id.clone(),
            why: why.into(),
        }
    }

    /// The disposal of what lies in the folder of a primary that has never served, by the catalog.
    pub(crate) fn replaced_at_creation(&self) -> DisposalReason {
        // Data gets its marker before an engine starts on it.
        if self.paths.marker().exists() {
            self.replaced("the DB instance was created anew")
        } else {
            DisposalReason::Scratch
        }
    }

    /// Lets retired copies give way to a second copy of the member's data.
    pub(crate) fn make_space_for_copy(&self) -> Result<(), EngineError> {
        let lacks_space = || {
            let space = self.paths.require_space();
            matches!(space, Err(EngineError::NoSpaceBeside { .. }))
        };
        let made = self.host.retired().evict_for_space(lacks_space, |owner| {
            has_failed(self.host.catalog.view(), owner)
        });
        made.map_err(EngineError::io("remove retired copies"))
    }
}
