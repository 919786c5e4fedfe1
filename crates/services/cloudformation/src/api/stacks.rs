//! The calls that begin an operation of a stack.

use quorate_base::UnixMillis;
use quorate_control::Txn;
use quorate_sdk::{DelegatedIdentity, new_uuid};
use quorate_wire::framework::{ApiHandlerError, OperationResult, require};
use quorate_wire::model::OperationEnum;
use serde_json::json;

use super::model::Op;
use super::request_resolution::CloudFormationRequest;
use crate::model::{ChangeSet, OnFailure, Stack, StackDefinition, StackOperation, StackStatus};

fn stack_id(stack: &Stack) -> OperationResult {
    Ok(json!({ "StackId": stack.arn }))
}

fn require_root(stack: &Stack) -> Result<(), ApiHandlerError> {
    require(stack.ancestors.is_empty(), || {
        format!("{} is a nested stack. Change its root stack.", stack.name)
    })
}

pub(super) fn require_updatable(stack: &Stack) -> Result<(), ApiHandlerError> {
    require_root(stack)?;
    require(
        matches!(
            stack.status,
            StackStatus::CreateComplete
                | StackStatus::UpdateComplete
                | StackStatus::UpdateRollbackComplete
                | StackStatus::CreateFailed
                | StackStatus::UpdateFailed
        ),
        || {
            format!(
                "Stack:{} is in {} state and can not be updated.",
                stack.arn, stack.status
            )
        },
    )
}

impl CloudFormationRequest<'_> {
    pub(super) fn is_repeated(&self, stack: &Stack) -> bool {
        stack.operation.token.is_some()
            && stack.operation.token == self.input.client_request_token.cloned()
    }

    pub(super) fn operation(&self, stack: &Stack) -> Result<StackOperation, ApiHandlerError> {
        let input = self.input;
        Ok(StackOperation {
            id: new_uuid(),
            actor: DelegatedIdentity {
                role: input.role_arn.non_empty().map(str::to_owned).or(stack
                    .operation
                    .actor
                    .role
                    .clone()),
                ..self.client.actor.clone()
            },
            token: input.client_request_token.cloned(),
            change_set: None,
            on_failure: if input.disable_rollback.is_true() {
                OnFailure::DoNothing
            } else {
                input.on_failure.parse()?.unwrap_or_default()
            },
            deadline: input
                .timeout_in_minutes
                .within(1..=1_000_000)?
                .map(|minutes| UnixMillis(UnixMillis::now().0 + minutes * 60_000)),
            passed_over: input
                .retain_resources
                .items()
                .iter()
                .chain(input.resources_to_skip.items())
                .cloned()
                .collect(),
            is_forced: input.deletion_mode.text() == Some("FORCE_DELETE_STACK"),
            retains_except_on_create: input.retain_except_on_create.is_true(),
            policy: stack.policy.clone(),
            ..StackOperation::default()
        })
    }

    pub(super) async fn begin(
        &self,
        mut stack: Stack,
        mut operation: StackOperation,
        status: StackStatus,
        mut txn: Txn,
    ) -> OperationResult {
        if status == StackStatus::UpdateInProgress {
            // A failed stack may be updated only with rollback disabled. A rollback would also remove what the failed operation has
            // created.
            let has_failed = matches!(
                stack.status,
                StackStatus::CreateFailed | StackStatus::UpdateFailed
            );
            require(
                !has_failed || operation.on_failure == OnFailure::DoNothing,
                || {
                    format!(
                        "This stack is in {} state. Update it with DisableRollback, or use RollbackStack.",
                        stack.status
                    )
                },
            )?;
            stack.updated_at = Some(UnixMillis::now());
            operation.is_rollback_disabled = operation.on_failure == OnFailure::DoNothing;
        }
        let view = self.region.view();
        for outdated in stack
            .records::<ChangeSet>(view)?
            .iter()
            .filter(|set| Some(&set.record.arn) != operation.change_set.as_ref())
        {
            txn = txn.remove(outdated);
        }
        stack.operation = operation;
        self.region
            .catalog
            .commit(stack.enter(status, Some("User Initiated".into()), view, txn))
            .await?;
        stack_id(&stack)
    }

    async fn deploy(
        &self,
        mut stack: Stack,
        definition: &StackDefinition,
        status: StackStatus,
        txn: Txn,
    ) -> OperationResult {
        stack.definition = stack.new_record_id();
        let txn = txn.put(&stack.definition, definition);
        let mut operation = self.operation(&stack)?;
        // As at AWS, a stack's new policy binds its next update, and not this one.
        operation.policy = self.policy_during_update().await?.or(operation.policy);
        stack.policy = self.new_policy().await?.or(stack.policy);
        self.begin(stack, operation, status, txn).await
    }

    pub(super) async fn create_stack(&self) -> OperationResult {
        match self.find_stack()? {
            Some(stored) if self.is_repeated(&stored.record) => stack_id(&stored.record),
            Some(stored) => Err(ApiHandlerError::Conflict(format!(
                "Stack [{}] already exists",
                stored.record.name
            ))),
            None => {
                let (mut stack, txn) = self.region.new_stack(
                    self.input.stack_name.required_text()?,
                    self.claimed_region.clone(),
                )?;
                stack.is_protected = self.input.enable_termination_protection.is_true();
                let definition = self.definition(&stack).await?;
                self.deploy(stack, &definition, StackStatus::CreateInProgress, txn)
                    .await
            }
        }
    }

    pub(super) async fn update_stack(&self) -> OperationResult {
        let stored = self.stack()?;
        let stack = &stored.record;
        if self.is_repeated(stack) {
            return stack_id(stack);
        }
        require_updatable(stack)?;
        let definition = self.definition(stack).await?;
        require(self.changes(stack, &definition).await?.is_some(), || {
            "No updates are to be performed.".into()
        })?;
        self.deploy(
            stack.clone(),
            &definition,
            StackStatus::UpdateInProgress,
            Txn::new().require(&stored),
        )
        .await
    }

    pub(super) async fn delete_stack(&self) -> OperationResult {
        let Some(stored) = self.find_stack()?.filter(|it| {
            !matches!(
                it.record.status,
                StackStatus::DeleteInProgress | StackStatus::DeleteComplete
            )
        }) else {
            return Ok(json!({}));
        };
        let stack = &stored.record;
        require_root(stack)?;
        require(!stack.is_protected, || {
            format!(
                "Stack [{}] cannot be deleted while TerminationProtection is enabled",
                stack.name
            )
        })?;
        require(
            !stack.status.is_running() || stack.stable_definition.is_none(),
            || {
                format!(
                    "Stack [{}] cannot be deleted while in status {}",
                    stack.name, stack.status
                )
            },
        )?;
        self.region.check_exports(stack, &[])?;
        self.begin(
            stack.clone(),
            self.operation(stack)?,
            StackStatus::DeleteInProgress,
            Txn::new().require(&stored),
        )
        .await
    }

    pub(super) async fn roll_back(&self, operation: Op) -> OperationResult {
        let stored = self.stack()?;
        let stack = &stored.record;
        require_root(stack)?;
        let status = match (operation, stack.status, &stack.stable_definition) {
            _ if self.is_repeated(stack) => return stack_id(stack),
            (Op::RollbackStack, StackStatus::CreateFailed | StackStatus::UpdateFailed, None) => {
                StackStatus::RollbackInProgress
            }
            (Op::RollbackStack, StackStatus::UpdateFailed, Some(_))
            | (Op::CancelUpdateStack, StackStatus::UpdateInProgress, Some(_))
            | (Op::ContinueUpdateRollback, StackStatus::UpdateRollbackFailed, Some(_)) => {
                StackStatus::UpdateRollbackInProgress
            }
            (_, status, _) => {
                return Err(ApiHandlerError::Invalid(format!(
                    "{} cannot be called in the status {status}.",
                    operation.name()
                )));
            }
        };
        self.begin(
            stack.clone(),
            self.operation(stack)?,
            status,
            Txn::new().require(&stored),
        )
        .await
    }

    pub(super) async fn protect(&self) -> OperationResult {
        let mut stored = self.stack()?;
        require_root(&stored.record)?;
        require(
            !matches!(
                stored.record.status,
                StackStatus::DeleteInProgress | StackStatus::DeleteComplete
            ),
            || "The stack is being deleted, or was.".into(),
        )?;
        stored.record.is_protected = *self.input.enable_termination_protection.required()?;
        self.region.catalog.commit(Txn::new().hold(&stored)).await?;
        stack_id(&stored.record)
    }
}
