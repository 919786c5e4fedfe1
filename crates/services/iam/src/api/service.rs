//! IAM as the gateway sees it, and the permissions that its calls need.

use std::sync::Arc;

use quorate_wire::call_permissions::{PolicyKind, RequiredPermission, condition_keys};
use quorate_wire::framework::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, ParsedOperationCall,
    ServiceProtocol,
};
use quorate_wire::model::OperationEnum;
use quorate_wire::service::LocalOrUpstreamHandling;

use crate::account_snapshot::AccountSnapshot;
use crate::api::dispatch::handler;
use crate::api::entities::renamed;
use crate::api::model::{Input, Op};
use crate::api::request_context::IamRequest;
use crate::api::request_context::{caller_of, read_tags};
use crate::directory::IamDirectory;
use crate::error::CODES;
use crate::error::{IamError, Result};
use crate::model::{EntityKind, IamEntity};

const NAMESPACE: &str = "https://iam.amazonaws.com/doc/2010-05-08/";

/// IAM, which is the same in every region.
pub struct IamService {
    /// The store of IAM users, groups, roles and policies.
    pub directory: Arc<IamDirectory>,
    /// Whether this service handles IAM calls even if the `forward` setting has an external endpoint for IAM.
    pub is_preferred: bool,
    /// Whether this is test mode, in which an unknown access key is an administrator's.
    pub is_for_tests: bool,
}

impl IamService {
    fn read<'a>(&self, parsed: &'a ParsedOperationCall<'a, Self>) -> Result<IamRequest<'a>> {
        Ok(IamRequest::new(
            parsed.operation,
            &parsed.input,
            caller_of(&self.directory, self.is_for_tests, parsed.call)?,
        ))
    }
}

fn needs(request: &IamRequest<'_>, account: &AccountSnapshot) -> Result<Vec<RequiredPermission>> {
    let action = request.action;
    let input = request.input;
    let on = |resource: &str| RequiredPermission::new(format!("iam:{}", action.name()), resource);
    let on_entity = |it: &IamEntity| {
        on(&it.arn())
            .resource_tags(&it.tags)
            .tags(condition_keys::iam::ResourceTag, &it.tags)
    };
    match action {
        Op::ListUsers
        | Op::ListGroups
        | Op::ListRoles
        | Op::ListPolicies
        | Op::ListVirtualMFADevices
        | Op::SimulateCustomPolicy => return Ok(vec![on("*")]),
        Op::SimulatePrincipalPolicy => {
            let arn = input.policy_source_arn.non_empty().unwrap_or("*");
            return Ok(vec![
                account
                    .all()
                    .find(|it| it.arn() == arn)
                    .map_or_else(|| on(arn), on_entity),
            ]);
        }
        _ => {}
    }
    let creates = matches!(
        action,
        Op::CreateUser | Op::CreateGroup | Op::CreateRole | Op::CreatePolicy
    );
    let name = request.name().unwrap_or("*");
    let found = request.entity(account).ok().filter(|_| !creates);
    let mut need = match found {
        Some(entity) => on_entity(entity),
        None if request.kind == EntityKind::Policy && !creates => on(name),
        None => on(&IamEntity::new(
            request.kind,
            request.caller.account.as_str(),
            input.path.non_empty().unwrap_or("/"),
            name,
        )
        .arn()),
    };
    let sets_boundary = action.signature().has(input.permissions_boundary.name);
    let boundary = if sets_boundary {
        input.permissions_boundary.non_empty()
    } else {
        found.and_then(|it| it.boundary.as_deref())
    };
    need = need.key(condition_keys::iam::PermissionsBoundary, boundary);
    need = need
        .key(
            condition_keys::iam::PolicyARN,
            input
                .policy_arn
                .non_empty()
                .filter(|_| request.kind != EntityKind::Policy),
        )
        .key(condition_keys::aws::TagKeys, input.tag_keys.items())
        .request_tags(read_tags(&request.input.tags)?);
    if creates {
        need = need
            .created_with_request_tags(condition_keys::aws::ResourceTag)
            .created_with_request_tags(condition_keys::iam::ResourceTag);
    }
    need = with_documents(need, request);
    let mut needs = vec![need.clone()];
    if creates && !read_tags(&request.input.tags)?.is_empty() {
        needs.push(need.for_action(format!("iam:Tag{}", request.kind.words().noun)));
    }
    if let (Op::UpdateUser | Op::UpdateGroup, Some(entity)) = (action, found) {
        need.resource = renamed(request, entity).arn();
        needs.push(need);
    }
    Ok(needs)
}

fn with_documents(need: RequiredPermission, request: &IamRequest<'_>) -> RequiredPermission {
    let input = request.input;
    let kind = match request.action {
        Op::UpdateAssumeRolePolicy => PolicyKind::Trust,
        _ => PolicyKind::Identity,
    };
    need.bringing(input.policy_document.text(), kind)
        .bringing(input.assume_role_policy_document.text(), PolicyKind::Trust)
}

quorate_wire::into_service!(IamService);

impl FrameworkServiceSpec for IamService {
    const SIGNING_NAME: &'static str = "iam";
    const FORMAT: ServiceProtocol = ServiceProtocol::Query(NAMESPACE);
    const CODES: ErrorCodeTable = CODES;
    type Op = Op;
    type Input = Input;

    /// Decides whether a call is served here or forwarded. Calls on local entities, such as those of `quorate keys`, stay here.
    fn route(&self, parsed: &ParsedOperationCall<'_, Self>) -> LocalOrUpstreamHandling {
        let entity = || self.read(parsed)?.own_entity(&*self.directory.account()?);
        if self.is_preferred || entity().is_ok() {
            LocalOrUpstreamHandling::Here
        } else {
            LocalOrUpstreamHandling::There
        }
    }

    async fn permissions(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        let request = self.read(parsed)?;
        Ok(self
            .directory
            .change(|account| needs(&request, account))
            .await?)
    }

    async fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<OperationOutput, ApiHandlerError> {
        let request = self.read(parsed)?;
        // Refuse IAM calls with a `GetSessionToken` key, as AWS does without MFA. Otherwise a temporary key could create a
        // permanent one.
        if !self.is_for_tests
            && request
                .caller
                .session
                .as_ref()
                .is_some_and(|session| session.name.is_none())
        {
            return Err(
                IamError::Denied("Keys from GetSessionToken cannot call IAM.".into()).into(),
            );
        }
        let handler = handler(request.action);
        Ok(OperationOutput::Xml(
            self.directory
                .change(|account| handler(&request, account))
                .await?,
        ))
    }
}
