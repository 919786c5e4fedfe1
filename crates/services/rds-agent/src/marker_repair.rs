//! Keeps the marker file of a member's folder from costing the data that it describes.

use quorate_engines::{MemberMarker, MemberRole};
use quorate_rds::model::{EventCategory, PrimaryOrStandby};

use crate::assignment::MemberAssignment;
use crate::member_inputs::lineage;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

impl LocalMember {
    /// The folder's marker; none if it is missing or damaged.
    pub(crate) fn marker(&self) -> Result<Option<MemberMarker>, quorate_engines::EngineError> {
        match MemberMarker::read(&self.paths) {
            Err(_) if MemberMarker::is_damaged(&self.paths) => Ok(None),
            read => read,
        }
    }

    /// Writes the marker anew if it was lost under a running engine, or if the operator has chosen this copy as it is.
    pub(crate) async fn keep_marker(
        &mut self,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        let instance = assignment.instance();
        let found = self.marker()?;
        if self.engine.is_none() {
            let role = instance.topology.role_of(&self.host.config.node);
            if instance.topology.resumes && role == Some(PrimaryOrStandby::Primary) {
                self.adopt_data(assignment, found)?;
            }
        } else if found.is_some() {
            self.known_marker = found;
        } else if let Some(known) = &self.known_marker {
            known.write(&self.paths, &self.host.account)?;
            let zone = self.host.config.node.zone();
            let message = format!("The copy in {zone} was damaged: member.json is written anew");
            assignment
                .emit_event(&self.host, &message, EventCategory::Recovery)
                .await?;
        }
        Ok(())
    }

    /// Makes the folder's data this member's, although it has no marker, or was about to be replaced.
    fn adopt_data(
        &self,
        assignment: &MemberAssignment,
        found: Option<MemberMarker>,
    ) -> Result<(), ReconcileError> {
        let instance = assignment.instance();
        let own = instance.topology.primary_member();
        let incarnation = own.map(|own| own.incarnation.to_string());
        if !assignment.engine().holds_data(self)? {
            return Ok(());
        }
        match (found, incarnation) {
            (Some(found), Some(incarnation)) if found.incarnation != incarnation => {
                let marker = MemberMarker {
                    incarnation,
                    ..found
                };
                marker.write(&self.paths, &self.host.account)?;
            }
            (None, _) => self.mark(assignment, &lineage(instance), MemberRole::Primary)?,
            _ => {}
        }
        Ok(())
    }
}
