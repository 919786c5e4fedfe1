//! The STS API, which reports the caller's identity and issues temporary credentials.

use std::sync::Arc;

use quorate_wire::call_permissions::condition_keys;
use quorate_wire::error::bad;
use quorate_wire::framework::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, ParsedOperationCall,
    ServiceProtocol,
};
use quorate_wire::model::OperationEnum;

use quorate_wire::call_permissions::{Policy, PolicyKind, RequiredPermission};
use quorate_wire::service::LocalOrUpstreamHandling;
use quorate_wire::xml::XmlElement;

use super::sts_model::{Input, Op};
use crate::ResolvedAccessKey;
use crate::account_snapshot::{AccountSnapshot, check_name};
use crate::api::request_context::XmlActionResult;
use crate::api::request_context::{caller_of, read_policy, read_tags};
use crate::directory::IamDirectory;
use crate::error::CODES;
use crate::error::{IamError, Result, require};
use crate::model::{EntityKind, IamEntity, generate_key};
use crate::session_token::{SessionTokenClaims, TOKEN_BYTES_MAX};

const NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";
const HOUR_S: u64 = 3_600;

/// The token service. It reads only local catalog views, so it works without a quorum.
pub struct StsService {
    /// The IAM directory, in which STS looks up access keys and roles.
    pub directory: Arc<IamDirectory>,
    /// Whether this is test mode, in which an unknown access key is an administrator's.
    pub is_for_tests: bool,
}

struct StsRequest<'a> {
    action: Op,
    input: &'a Input,
    caller: Arc<ResolvedAccessKey>,
}

impl StsService {
    fn with_request<T>(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
        work: impl FnOnce(&StsRequest<'_>, &AccountSnapshot) -> Result<T>,
    ) -> Result<T> {
        let caller = caller_of(&self.directory, self.is_for_tests, parsed.call)?;
        work(
            &StsRequest {
                action: parsed.operation,
                input: &parsed.input,
                caller,
            },
            &*self.directory.account()?,
        )
    }

    fn dispatch(&self, request: &StsRequest<'_>, account: &AccountSnapshot) -> XmlActionResult {
        let caller = &request.caller.permissions;
        match request.action {
            Op::GetCallerIdentity => Ok(vec![
                XmlElement::text("Arn", &caller.arn),
                XmlElement::text("UserId", &caller.id),
                XmlElement::text("Account", &caller.account),
            ]),
            Op::GetSessionToken => self.session_token(request),
            Op::AssumeRole => assume_role(request, account),
        }
    }

    fn session_token(&self, request: &StsRequest<'_>) -> XmlActionResult {
        let caller = &request.caller;
        if caller.session.is_some() {
            return Err(IamError::Denied(
                "Cannot call GetSessionToken with session credentials".into(),
            ));
        }
        require(
            self.is_for_tests || request.input.serial_number.non_empty().is_none(),
            "Quorate has no MFA devices.",
        )?;
        let seconds = duration(request, 12 * HOUR_S, 36 * HOUR_S)?;
        let session = SessionTokenClaims::begin(
            &caller.id,
            if caller.permissions.is_root() {
                seconds.min(HOUR_S)
            } else {
                seconds
            },
        );
        // Fall back to a random signing secret: only test mode has callers without one, and it accepts any session token.
        let secret = self
            .directory
            .signing_secret(&session)?
            .unwrap_or_else(|| generate_key().1);
        Ok(vec![credentials(&session, &secret)?])
    }
}

fn duration(request: &StsRequest<'_>, usual: u64, max: u64) -> Result<u64> {
    let seconds = request
        .input
        .duration_seconds
        .cloned()
        .map_or(usual, i64::cast_unsigned);
    require(
        (900..=max).contains(&seconds),
        &format!("The requested DurationSeconds must be from 900 to {max} for this session."),
    )?;
    Ok(seconds)
}

fn credentials(session: &SessionTokenClaims, secret: &str) -> Result<XmlElement> {
    let token = Some(session.token(secret))
        .filter(|token| token.len() <= TOKEN_BYTES_MAX)
        .ok_or(IamError::PackedTooLarge)?;
    Ok(XmlElement::new("Credentials")
        .field("AccessKeyId", &session.key)
        .field("SecretAccessKey", session.secret_key(secret))
        .field("SessionToken", token)
        .field("Expiration", session.until))
}

/// Finds the role to assume. As at AWS, a role that does not exist is refused like one that does not trust the caller.
fn role<'a>(request: &StsRequest<'_>, account: &'a AccountSnapshot) -> Result<&'a IamEntity> {
    let caller = &request.caller.permissions.arn;
    let arn = request.input.role_arn.non_empty().unwrap_or("*");
    account.by_arn(EntityKind::Role, arn).map_err(|_| {
        IamError::Denied(format!(
            "User: {caller} is not authorized to perform: sts:AssumeRole on resource: {arn:.2048}"
        ))
    })
}

fn session_of(request: &StsRequest<'_>, role: &IamEntity) -> Result<SessionTokenClaims> {
    let input = request.input;
    let before = request
        .caller
        .session
        .as_ref()
        .filter(|session| session.name.is_some());
    let name = input.role_session_name.required_text()?;
    for name in input.source_identity.non_empty().into_iter().chain([name]) {
        check_name(name, 64)?;
        require(
            name.len() >= 2,
            "A session's name and source identity have at least 2 characters.",
        )?;
    }
    require(
        input.serial_number.non_empty().is_none(),
        "Quorate has no MFA devices.",
    )?;
    let mut session = SessionTokenClaims {
        name: Some(name.to_owned()),
        policy: input
            .policy
            .text()
            .map(|_| read_policy(&request.input.policy, PolicyKind::Identity, 2_048))
            .transpose()?,
        arns: input
            .policy_arns
            .items()
            .iter()
            .map(|policy| quorate_wire::in_process_client::text(policy, "arn"))
            .collect(),
        tags: read_tags(&request.input.tags)?,
        transitive: input
            .transitive_tag_keys
            .items()
            .iter()
            .map(|key| key.to_ascii_lowercase())
            .collect(),
        source: input.source_identity.non_empty().map(str::to_owned),
        ..SessionTokenClaims::begin(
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
        if before.source.is_some() && session.source.is_some() && before.source != session.source {
            return Err(IamError::Denied(
                "The source identity is already set for this assume role session.".into(),
            ));
        }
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

fn assume_role(request: &StsRequest<'_>, account: &AccountSnapshot) -> XmlActionResult {
    let role = role(request, account)?;
    let session = session_of(request, role)?;
    for arn in &session.arns {
        account.by_arn(EntityKind::Policy, arn)?;
    }
    let permissions = session.permissions(account, role);
    let user = XmlElement::new("AssumedRoleUser")
        .field("Arn", permissions.arn)
        .field("AssumedRoleId", permissions.id);
    let mut answer = vec![credentials(&session, &role.session_secret)?, user];
    answer.extend(
        session
            .source
            .map(|source| XmlElement::text("SourceIdentity", source)),
    );
    Ok(answer)
}

fn needs(request: &StsRequest<'_>, account: &AccountSnapshot) -> Result<Vec<RequiredPermission>> {
    match request.action {
        Op::GetCallerIdentity | Op::GetSessionToken => {
            return Ok(vec![RequiredPermission::new(
                format!("sts:{}", request.action.name()),
                "*",
            )]);
        }
        Op::AssumeRole => {}
    }
    let role = role(request, account)?;
    let session = session_of(request, role)?;
    let need = RequiredPermission::new("sts:AssumeRole", role.arn())
        .under(Some(Arc::new(Policy::stored(
            &role.trust,
            PolicyKind::Trust,
        ))))
        .resource_tags(&role.tags)
        .tags(condition_keys::iam::ResourceTag, &role.tags)
        .request_tags(&session.tags)
        .bringing(session.policy.as_deref(), PolicyKind::Identity)
        .key(
            condition_keys::sts::ExternalId,
            request.input.external_id.non_empty(),
        )
        .key(condition_keys::sts::RoleSessionName, &session.name)
        .key(condition_keys::sts::SourceIdentity, &session.source)
        .key(
            condition_keys::sts::TransitiveTagKeys,
            request.input.transitive_tag_keys.items(),
        );
    let tagging = (!session.tags.is_empty()).then(|| need.for_action("sts:TagSession"));
    let naming = session
        .source
        .map(|_| need.for_action("sts:SetSourceIdentity"));
    Ok([need].into_iter().chain(tagging).chain(naming).collect())
}

quorate_wire::into_service!(StsService);

impl FrameworkServiceSpec for StsService {
    const SIGNING_NAME: &'static str = "sts";
    const FORMAT: ServiceProtocol = ServiceProtocol::Query(NAMESPACE);
    const CODES: ErrorCodeTable = ErrorCodeTable {
        not_offered: bad("InvalidAction"),
        ..CODES
    };
    type Op = Op;
    type Input = Input;

    fn route(&self, parsed: &ParsedOperationCall<'_, Self>) -> LocalOrUpstreamHandling {
        let is_foreign = self.with_request(parsed, |request, account| {
            Ok(request.action == Op::AssumeRole && role(request, account).is_err())
        });
        if matches!(is_foreign, Ok(true)) {
            LocalOrUpstreamHandling::There
        } else {
            LocalOrUpstreamHandling::Here
        }
    }

    async fn permissions(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        Ok(self.with_request(parsed, needs)?)
    }

    async fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<OperationOutput, ApiHandlerError> {
        Ok(OperationOutput::Xml(
            self.with_request(parsed, |request, account| self.dispatch(request, account))?,
        ))
    }
}
