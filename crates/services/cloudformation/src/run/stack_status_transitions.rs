//! A stack's status transitions.

use quorate_base::{BoxedFuture, UnixMillis};
use quorate_control::{CatalogError, Record, StoredRecord, Txn};

use super::job::StackJob;
use crate::drift::{DriftDetectionRecord, ResourceDrift};
use crate::model::{
    ChangeSet, NOT_ROLLED_BACK, OnFailure, Stack, StackDefinition, StackEvent, StackNameClaim,
    StackResource, StackStatus,
};

const EVENTS_MAX: usize = 5_000;
const DELETED_STACKS_MAX: usize = 50;

fn discard<R: Record>(txn: Txn, records: impl IntoIterator<Item = StoredRecord<R>>) -> Txn {
    records
        .into_iter()
        .fold(txn, |txn, record| txn.discard::<R>(&record.id))
}

fn joined(reasons: [Option<String>; 2]) -> Option<String> {
    reasons
        .into_iter()
        .flatten()
        .reduce(|first, second| format!("{first} {second}"))
}

impl StackJob<'_> {
    /// Advances the stack through its statuses. Boxed, because nested stacks recurse.
    pub(super) fn run_until(
        &mut self,
        stops: fn(StackStatus) -> bool,
    ) -> BoxedFuture<'_, Result<(), CatalogError>> {
        Box::pin(async move {
            while self.stack().status.is_running() && !stops(self.stack().status) {
                self.phase().await?;
            }
            Ok(())
        })
    }

    async fn phase(&mut self) -> Result<(), CatalogError> {
        use StackStatus::*;
        let status = self.stack().status;
        let outcome = match status {
            CreateInProgress | UpdateInProgress | UpdateRollbackInProgress => {
                Box::pin(self.converge()).await
            }
            RollbackInProgress | DeleteInProgress => Box::pin(self.remove_all()).await,
            _ => Box::pin(self.clean_up()).await,
        };
        let reason = outcome.err().map(|failure| failure.reason()).transpose()?;
        let next = match (
            status,
            reason.as_ref().map(|_| self.stack().operation.on_failure),
        ) {
            (CreateInProgress, None) => CreateComplete,
            (CreateInProgress, Some(OnFailure::Rollback)) => RollbackInProgress,
            (CreateInProgress, Some(OnFailure::DoNothing)) => CreateFailed,
            (CreateInProgress, Some(OnFailure::Delete)) => DeleteInProgress,
            (RollbackInProgress, None) => RollbackComplete,
            (RollbackInProgress, Some(_)) => RollbackFailed,
            (UpdateInProgress, None) => UpdateCompleteCleanupInProgress,
            (UpdateInProgress, Some(OnFailure::DoNothing)) => UpdateFailed,
            (UpdateInProgress, Some(_)) => UpdateRollbackInProgress,
            (UpdateCompleteCleanupInProgress, _) => UpdateComplete,
            (UpdateRollbackInProgress, None) => UpdateRollbackCompleteCleanupInProgress,
            (UpdateRollbackInProgress, Some(_)) => UpdateRollbackFailed,
            (UpdateRollbackCompleteCleanupInProgress, _) => UpdateRollbackComplete,
            (_, None) => DeleteComplete,
            (_, Some(_)) => DeleteFailed,
        };
        let reason = match next {
            // Keep the rollback's cause as the status reason.
            RollbackComplete => self.stack().reason.clone(),
            UpdateRollbackCompleteCleanupInProgress => {
                joined([self.stack().reason.clone(), self.not_rolled_back()?])
            }
            UpdateRollbackComplete => joined([self.stack().reason.clone(), reason]),
            CreateComplete | UpdateComplete => reason.or(self.skipped()?),
            _ => reason,
        };
        let txn = match next {
            CreateComplete | UpdateComplete | UpdateRollbackComplete => self.stabilize()?,
            DeleteComplete => self.forget()?,
            _ => Txn::new(),
        };
        self.enter(next, reason, txn).await
    }

    fn not_rolled_back(&self) -> Result<Option<String>, CatalogError> {
        let all = self.region.resources(self.stack())?.into_values();
        let remarks = all
            .filter(|it| self.stack().has_just_updated(it))
            .filter_map(|it| {
                let reason = it
                    .reason
                    .filter(|reason| reason.starts_with(NOT_ROLLED_BACK))?;
                Some(format!("{}: {reason}", it.logical_id))
            });
        Ok(remarks.reduce(|all, next| format!("{all:.2000} {next}")))
    }

    fn skipped(&self) -> Result<Option<String>, CatalogError> {
        let all = self.region.resources(self.stack())?.into_values();
        let ids = Vec::from_iter(
            all.filter(|it| {
                it.reason
                    .as_ref()
                    .is_some_and(|reason| !reason.starts_with(NOT_ROLLED_BACK))
            })
            .map(|resource| resource.logical_id),
        );
        Ok((!ids.is_empty())
            .then(|| format!("Skipped, wholly or in part: {:.2000}", ids.join(", "))))
    }

    /// Makes the stack's current template and resources the state that a rollback returns to.
    fn stabilize(&mut self) -> Result<Txn, CatalogError> {
        let view = self.region.view();
        let stack = &mut self.stored.record;
        stack.stable_definition = Some(stack.definition.clone());
        let new = stack
            .records::<StackResource>(view)?
            .into_iter()
            .filter(|it| !it.record.is_stable || it.record.undo.is_some());
        let txn = new.fold(Txn::new(), |txn, it| {
            txn.put(
                &it.id,
                &StackResource {
                    is_stable: true,
                    undo: None,
                    ..it.record
                },
            )
        });
        let txn = discard(
            txn,
            stack
                .records::<StackDefinition>(view)?
                .into_iter()
                .filter(|it| it.id != stack.definition),
        );
        Ok(discard(
            txn,
            stack
                .records::<StackEvent>(view)?
                .into_iter()
                .rev()
                .skip(EVENTS_MAX),
        ))
    }

    /// The transaction that removes a deleted stack's records. A deleted stack keeps only its events, until enough others were
    /// deleted after it.
    fn forget(&mut self) -> Result<Txn, CatalogError> {
        let view = self.region.view();
        let stack = &mut self.stored.record;
        stack.deleted_at = Some(UnixMillis::now());
        let mut txn = Txn::new().discard::<StackNameClaim>(&stack.name);
        txn = discard(txn, stack.records::<StackDefinition>(view)?);
        txn = discard(txn, stack.records::<ChangeSet>(view)?);
        txn = discard(txn, stack.records::<DriftDetectionRecord>(view)?);
        txn = discard(txn, stack.records::<ResourceDrift>(view)?);
        let mut deleted = view.select(|other: &Stack| other.deleted_at.is_some())?;
        deleted.sort_by_key(|other| other.record.deleted_at);
        for old in deleted.iter().rev().skip(DELETED_STACKS_MAX) {
            txn = discard(
                txn.discard::<Stack>(&old.id),
                old.record.records::<StackEvent>(view)?,
            );
        }
        Ok(txn)
    }
}
