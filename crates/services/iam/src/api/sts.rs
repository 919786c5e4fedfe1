//! STS: the caller's identity, and temporary keys.

use std::sync::Arc;

use bytes::Bytes;
use http::Response;

use quorate_wire::access::{Depth, Effect, Need, Needs, Operation, Policy, PolicyKind};
use quorate_wire::error::FrontDoorError;
use quorate_wire::query::Form;
use quorate_wire::query_response::success;
use quorate_wire::query_service::query_operation;
use quorate_wire::service::{Answer, Call, Service, Side};
use quorate_wire::xml::Element;

use crate::account::{Account, check_name};
use crate::api::request::{Reply, Request, failure};
use crate::directory::Directory;
use crate::error::{IamError, Result, require};
use crate::model::{Entity, Kind, generate_key};
use crate::session::{Session, TOKEN_BYTES_MAX};

const NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";
const HOUR_S: u64 = 3_600;

/// The token service. It reads only local views, so it works without a quorum.
pub struct StsService {
    /// The keys and roles.
    pub directory: Arc<Directory>,
    /// Whether an unknown key is an administrator's.
    pub is_for_tests: bool,
}

impl StsService {
    fn with_request<T>(
        &self,
        call: &Call,
        work: impl FnOnce(&Request<'_>, &Account) -> Result<T>,
    ) -> Result<T> {
        let form = Form::of_request(&call.target, &call.body)?;
        work(
            &Request::read(&self.directory, self.is_for_tests, call, &form)?,
            &*self.directory.account()?,
        )
    }

    fn perform(&self, request: &Request<'_>, account: &Account) -> Reply {
        let caller = &request.caller.rights;
        match request.action {
            "GetCallerIdentity" => Ok(vec![
                Element::text("Arn", &caller.arn),
                Element::text("UserId", &caller.id),
                Element::text("Account", &caller.account),
            ]),
            "GetSessionToken" => self.session_token(request),
            "AssumeRole" => assume_role(request, account),
            other => Err(IamError::NotOffered("InvalidAction", other.to_owned())),
        }
    }

    fn session_token(&self, request: &Request<'_>) -> Reply {
        let caller = &request.caller;
        if caller.session.is_some() {
            return Err(IamError::Denied(
                "Cannot call GetSessionToken with session credentials".into(),
            ));
        }
        require(
            self.is_for_tests || request.params.text("SerialNumber").is_none(),
            "Quorate has no MFA devices.",
        )?;
        let seconds = duration(request, 12 * HOUR_S, 36 * HOUR_S)?;
        let session = Session::begin(
            &caller.id,
            if caller.rights.is_root() {
                seconds.min(HOUR_S)
            } else {
                seconds
            },
        );
        // Only the mode for tests has callers without a secret, and it accepts any token.
        let secret = self
            .directory
            .signing_secret(&session)?
            .unwrap_or_else(|| generate_key().1);
        Ok(vec![credentials(&session, &secret)?])
    }
}

fn duration(request: &Request<'_>, usual: u64, max: u64) -> Result<u64> {
    let seconds = request
        .params
        .integer("DurationSeconds")?
        .map_or(usual, i64::cast_unsigned);
    require(
        (900..=max).contains(&seconds),
        &format!("The requested DurationSeconds must be from 900 to {max} for this session."),
    )?;
    Ok(seconds)
}

fn credentials(session: &Session, secret: &str) -> Result<Element> {
    let token = Some(session.token(secret))
        .filter(|token| token.len() <= TOKEN_BYTES_MAX)
        .ok_or(IamError::PackedTooLarge)?;
    Ok(Element::new("Credentials")
        .field("AccessKeyId", &session.key)
        .field("SecretAccessKey", session.secret_key(secret))
        .field("SessionToken", token)
        .field("Expiration", session.until))
}

/// As at AWS, a role that does not exist is refused like one that does not trust the caller.
fn role<'a>(request: &Request<'_>, account: &'a Account) -> Result<&'a Entity> {
    let (caller, arn) = (
        &request.caller.rights.arn,
        request.params.text_or("RoleArn", "*"),
    );
    account.by_arn(Kind::Role, arn).map_err(|_| {
        IamError::Denied(format!(
            "User: {caller} is not authorized to perform: sts:AssumeRole on resource: {arn:.2048}"
        ))
    })
}

fn session_of(request: &Request<'_>, role: &Entity) -> Result<Session> {
    let params = &request.params;
    let before = request
        .caller
        .session
        .as_ref()
        .filter(|session| session.name.is_some());
    let name = params.required("RoleSessionName")?;
    for name in params.text("SourceIdentity").into_iter().chain([name]) {
        check_name(name, 64)?;
        require(
            name.len() >= 2,
            "A session's name and source identity have at least 2 characters.",
        )?;
    }
    require(
        params.text("SerialNumber").is_none(),
        "Quorate has no MFA devices.",
    )?;
    let mut session = Session {
        name: Some(name.to_owned()),
        policy: params
            .raw("Policy")
            .map(|_| request.document("Policy", PolicyKind::Identity, 2_048))
            .transpose()?,
        arns: params
            .leaves("PolicyArns")
            .into_iter()
            .map(str::to_owned)
            .collect(),
        tags: request.tags()?,
        transitive: params
            .leaves("TransitiveTagKeys")
            .into_iter()
            .map(str::to_ascii_lowercase)
            .collect(),
        source: params.text("SourceIdentity").map(str::to_owned),
        ..Session::begin(
            &role.name,
            duration(
                request,
                HOUR_S,
                if before.is_some() {
                    HOUR_S
                } else {
                    role.session_s_max
                },
            )?,
        )
    };
    require(
        session.arns.len() <= 10,
        "A session has at most 10 managed policies.",
    )?;
    if let Some(before) = before {
        let is_inherited = |key: &String| before.transitive.contains(&key.to_ascii_lowercase());
        require(
            !session.tags.keys().any(is_inherited),
            "A session tag cannot replace a transitive tag.",
        )?;
        session.tags.extend(
            before
                .tags
                .clone()
                .into_iter()
                .filter(|(key, _)| is_inherited(key)),
        );
        session.transitive.extend(before.transitive.clone());
        session.source = before.source.clone().or(session.source);
    }
    Ok(session)
}

fn assume_role(request: &Request<'_>, account: &Account) -> Reply {
    let role = role(request, account)?;
    let session = session_of(request, role)?;
    for arn in &session.arns {
        account.by_arn(Kind::Policy, arn)?;
    }
    let rights = session.rights(account, role);
    let user = Element::new("AssumedRoleUser")
        .field("Arn", rights.arn)
        .field("AssumedRoleId", rights.id);
    let mut answer = vec![credentials(&session, &role.session_secret)?, user];
    answer.extend(
        session
            .source
            .map(|source| Element::text("SourceIdentity", source)),
    );
    Ok(answer)
}

fn needs(request: &Request<'_>, account: &Account) -> Result<Vec<Need>> {
    match request.action {
        "GetCallerIdentity" | "GetSessionToken" => {
            return Ok(vec![Need::new(format!("sts:{}", request.action), "*")]);
        }
        "AssumeRole" => {}
        _ => return Ok(Vec::new()),
    }
    let role = role(request, account)?;
    let session = session_of(request, role)?;
    let need = Need::new("sts:AssumeRole", role.arn())
        .under(Some(Arc::new(Policy::stored(
            &role.trust,
            PolicyKind::Trust,
        ))))
        .resource_tags(&role.tags)
        .tags("iam:ResourceTag", &role.tags)
        .request_tags(&session.tags)
        .key("sts:ExternalId", request.params.text("ExternalId"))
        .key("sts:RoleSessionName", &session.name)
        .key("sts:SourceIdentity", &session.source)
        .key(
            "sts:TransitiveTagKeys",
            request.params.leaves("TransitiveTagKeys"),
        );
    let tagging = (!session.tags.is_empty()).then(|| need.for_action("sts:TagSession"));
    let naming = session
        .source
        .map(|_| need.for_action("sts:SetSourceIdentity"));
    Ok([need].into_iter().chain(tagging).chain(naming).collect())
}

impl Service for StsService {
    fn signing_name(&self) -> &'static str {
        "sts"
    }

    fn side(&self, call: &Call) -> Side {
        let side = self.with_request(call, |request, account| {
            Ok(match request.action {
                "GetCallerIdentity" | "GetSessionToken" => Side::Here,
                "AssumeRole" if role(request, account).is_ok() => Side::Here,
                _ => Side::There,
            })
        });
        side.unwrap_or(Side::Here)
    }

    fn operation(&self, call: &Call) -> Option<Operation> {
        let mut operation = query_operation(call)?;
        if operation.name == "GetSessionToken" {
            operation.effect = Effect::Change;
        }
        Some(operation)
    }

    fn needs<'a>(&'a self, call: &'a Call, _: Depth) -> Needs<'a> {
        Box::pin(async { Ok(self.with_request(call, needs)?) })
    }

    fn call(&self, call: Call) -> Answer<'_> {
        let id = &call.request_id;
        let answer = self.with_request(&call, |request, account| {
            Ok(success(
                request.action,
                NAMESPACE,
                self.perform(request, account)?,
                id,
            ))
        });
        Box::pin(std::future::ready(
            answer.unwrap_or_else(|error| self.refuse(id, &error.into())),
        ))
    }

    fn refuse(&self, request_id: &str, error: &FrontDoorError) -> Response<Bytes> {
        failure(NAMESPACE, request_id, error)
    }
}
