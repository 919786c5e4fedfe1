//! IAM as the gateway sees it, and the rights that its calls need.

use std::sync::Arc;

use bytes::Bytes;
use http::Response;

use quorate_wire::access::{Depth, Need, Needs, Operation, is_among};
use quorate_wire::error::FrontDoorError;
use quorate_wire::query::Form;
use quorate_wire::query_response::success;
use quorate_wire::query_service::query_operation;
use quorate_wire::service::{Answer, Call, Service, Side};

use crate::account::Account;
use crate::api::dispatch::handler;
use crate::api::entities::renamed;
use crate::api::request::{Request, failure};
use crate::directory::Directory;
use crate::error::{IamError, Result};
use crate::model::{Entity, Kind};

const NAMESPACE: &str = "https://iam.amazonaws.com/doc/2010-05-08/";
const WITHOUT_RESOURCE: &str =
    "ListUsers ListGroups ListRoles ListPolicies ListVirtualMFADevices SimulateCustomPolicy";

/// IAM, which is the same in every region.
pub struct IamService {
    /// The entities.
    pub directory: Arc<Directory>,
    /// Whether it answers also where `forward` has an endpoint for IAM.
    pub is_preferred: bool,
    /// Whether an unknown key is an administrator's.
    pub is_for_tests: bool,
}

impl IamService {
    async fn answer(&self, call: &Call) -> Result<Response<Bytes>> {
        let form = Form::of_request(&call.target, &call.body)?;
        let request = Request::read(&self.directory, self.is_for_tests, call, &form)?;
        let handler = handler(request.action)
            .ok_or_else(|| IamError::NotOffered("ServiceNotOffered", request.action.to_owned()))?;
        // As at AWS without MFA. Otherwise a temporary key could make itself a lasting one.
        if !self.is_for_tests
            && request
                .caller
                .session
                .as_ref()
                .is_some_and(|session| session.name.is_none())
        {
            return Err(IamError::Denied(
                "Keys from GetSessionToken cannot call IAM.".into(),
            ));
        }
        let result = self
            .directory
            .change(|account| handler(&request, account))
            .await?;
        Ok(success(request.action, NAMESPACE, result, &call.request_id))
    }

    /// Entities from before IAM was forwarded, and those of `quorate keys`, stay within reach.
    fn is_here(&self, call: &Call) -> Result<bool> {
        let form = Form::of_request(&call.target, &call.body)?;
        let request = Request::read(&self.directory, self.is_for_tests, call, &form)?;
        Ok(handler(request.action).is_some()
            && (self.is_preferred || request.own_entity(&*self.directory.account()?).is_ok()))
    }

    async fn needs_of(&self, call: &Call) -> Result<Vec<Need>> {
        let form = Form::of_request(&call.target, &call.body)?;
        let request = Request::read(&self.directory, self.is_for_tests, call, &form)?;
        self.directory
            .change(|account| needs(&request, account))
            .await
    }
}

fn needs(request: &Request<'_>, account: &Account) -> Result<Vec<Need>> {
    let (action, params) = (request.action, &request.params);
    let on = |resource: &str| Need::new(format!("iam:{action}"), resource);
    match action {
        _ if handler(action).is_none() => return Ok(Vec::new()),
        _ if is_among(action, WITHOUT_RESOURCE) => return Ok(vec![on("*")]),
        "SimulatePrincipalPolicy" => return Ok(vec![on(params.text_or("PolicySourceArn", "*"))]),
        _ => {}
    }
    // A member becomes a condition key only in the actions that act on it.
    let creates = action.strip_prefix("Create") == Some(request.kind.words().noun);
    let (name, found) = (
        request.name().unwrap_or("*"),
        request.entity(account).ok().filter(|_| !creates),
    );
    let mut need = match found {
        Some(entity) => on(&entity.arn())
            .resource_tags(&entity.tags)
            .tags("iam:ResourceTag", &entity.tags),
        None if request.kind == Kind::Policy && !creates => on(name),
        None => on(&Entity::new(
            request.kind,
            request.caller.account.as_str(),
            params.text("Path").filter(|_| creates).unwrap_or("/"),
            name,
        )
        .arn()),
    };
    let sets_boundary = is_among(
        action,
        "CreateUser CreateRole PutUserPermissionsBoundary PutRolePermissionsBoundary",
    );
    let boundary = if sets_boundary {
        params.text("PermissionsBoundary")
    } else {
        found.and_then(|it| it.boundary.as_deref())
    };
    need = need.key("iam:PermissionsBoundary", boundary);
    if action.starts_with("Attach") || action.starts_with("Detach") {
        need = need.key("iam:PolicyARN", params.text("PolicyArn"));
    } else if action.starts_with("Untag") {
        need = need.key("aws:TagKeys", params.leaves("TagKeys"));
    } else if creates || action.starts_with("Tag") {
        need = need.request_tags(request.tags()?);
    }
    let mut needs = vec![need.clone()];
    if creates && !request.tags()?.is_empty() {
        needs.push(need.for_action(format!("iam:Tag{}", request.kind.words().noun)));
    }
    if let ("UpdateUser" | "UpdateGroup", Some(entity)) = (action, found) {
        need.resource = renamed(request, entity).arn();
        needs.push(need);
    }
    Ok(needs)
}

impl Service for IamService {
    fn signing_name(&self) -> &'static str {
        "iam"
    }

    fn side(&self, call: &Call) -> Side {
        if self.is_here(call).unwrap_or(self.is_preferred) {
            Side::Here
        } else {
            Side::There
        }
    }

    fn operation(&self, call: &Call) -> Option<Operation> {
        query_operation(call)
    }

    fn needs<'a>(&'a self, call: &'a Call, _: Depth) -> Needs<'a> {
        Box::pin(async { Ok(self.needs_of(call).await?) })
    }

    fn call(&self, call: Call) -> Answer<'_> {
        Box::pin(async move {
            self.answer(&call)
                .await
                .unwrap_or_else(|error| self.refuse(&call.request_id, &error.into()))
        })
    }

    fn refuse(&self, request_id: &str, error: &FrontDoorError) -> Response<Bytes> {
        failure(NAMESPACE, request_id, error)
    }
}
