//! Why a member's data may go, as the gate for such steps wants to know it (`docs/design/damage.md`).

use quorate_disposal::{Disposal, Owner};
use quorate_engines::EngineError;

use crate::agent::member::Member;

pub(super) const FRESH_COPY: &str = "a fresh copy replaced it";

impl Member {
    pub(super) fn owner(&self) -> Owner {
        Owner::Instance(self.resource_id.clone())
    }

    /// The disposal of data that goes without the user's wish. `why` completes "It was retired, because".
    pub(super) fn replaced(&self, why: impl Into<String>) -> Disposal {
        Disposal::Replaced {
            retired: self.host.retired(),
            owner: self.owner(),
            why: why.into(),
        }
    }

    /// The disposal of what lies in the folder of a primary that has never served, by the catalog.
    pub(super) fn replaced_at_creation(&self) -> Disposal {
        // Data gets its marker before an engine starts on it.
        if self.paths.marker().exists() {
            self.replaced("the DB instance was created anew")
        } else {
            Disposal::Scratch
        }
    }

    /// Lets retired copies give way to a second copy of the member's data.
    pub(super) fn make_space_for_copy(&self) -> Result<(), EngineError> {
        let lacks_space = || {
            let space = self.paths.require_space();
            matches!(space, Err(EngineError::NoSpaceBeside { .. }))
        };
        let made = self.host.retired().give_way(lacks_space);
        made.map_err(EngineError::io("remove retired copies"))
    }
}
