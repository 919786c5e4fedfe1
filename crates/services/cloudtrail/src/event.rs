//! One audit record. Source of the shape: "CloudTrail record contents" in the CloudTrail user guide.

use std::collections::BTreeSet;

use http::StatusCode;
use serde_json::{Value, json};

use quorate_base::{AccountId, RegionName, UnixMillis};
use quorate_policy::{
    CallerAllowRequirement, CallerPermissions, GlobalConditionContext, Principal,
    RequiredPermission,
};
use quorate_wire::call_permissions::{AuditCategory, AuditedOperation};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::service::AuthenticatedApiCall;

use crate::parameters;

const RESOURCES_MAX: usize = 10;

/// Each class of audit records has its own space quota, so that a flood of one class cannot evict another.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub enum AuditQuotaClass {
    /// API calls that changed something and succeeded.
    Change,
    /// API calls that IAM policies denied, or would deny if enforced, and calls for a change that failed.
    Refusal,
    /// Calls without a valid signature.
    Unauthenticated,
    /// High-volume audit records: forwarded changes, new sessions, sensitive reads, and changes of data.
    Bulk,
}

impl AuditQuotaClass {
    /// The space quota for this class of audit records. It is small, because they are in the catalog, of which every process holds
    /// a copy.
    pub(crate) fn bytes_max(self) -> usize {
        match self {
            AuditQuotaClass::Change => 4 << 20,
            AuditQuotaClass::Refusal | AuditQuotaClass::Bulk => 1 << 20,
            AuditQuotaClass::Unauthenticated => 256 << 10,
        }
    }
}

/// An audit record under construction. Every string from a client is truncated.
#[derive(Debug, Clone)]
pub struct AuditEventBuilder {
    /// The record's class, which decides the space quota that it counts against.
    pub class: AuditQuotaClass,
    pub(crate) body: Value,
}

impl AuditEventBuilder {
    /// Begins the audit record of a call to the service with this signing name.
    #[must_use]
    pub fn new(
        service: &str,
        operation: &AuditedOperation,
        call: &GlobalConditionContext<'_>,
        request_id: &str,
    ) -> AuditEventBuilder {
        let is_data = matches!(
            operation.effect,
            AuditCategory::DataRead | AuditCategory::DataChange
        );

        let body = json!({
            "eventVersion": "1.08",
            "eventID": quorate_base::new_uuid(),
            "eventTime": format!("{:.19}Z", UnixMillis(call.now_s * 1_000).to_iso8601()),
            "eventSource": format!("{service:.64}.amazonaws.com"),
            "eventName": format!("{:.128}", operation.name),
            "eventType": "AwsApiCall",
            "eventCategory": if is_data { "Data" } else { "Management" },
            "managementEvent": !is_data,
            "readOnly": matches!(operation.effect, AuditCategory::Read | AuditCategory::SensitiveRead | AuditCategory::DataRead),
            "awsRegion": format!("{:.64}", call.region),
            "sourceIPAddress": call.source.map(|ip| ip.to_canonical()),
            "userAgent": call.user_agent.map(|agent| format!("{agent:.80}")),
            "requestID": request_id,
            "userIdentity": { "type": "Unknown" },
            "requestParameters": null,
            "responseElements": null,
        });
        AuditEventBuilder {
            // New sessions and reads of secrets get the high-volume class of audit records, because any access key can make them
            // without limit.
            class: if is_data
                || service == "sts"
                || operation.effect == AuditCategory::SensitiveRead
            {
                AuditQuotaClass::Bulk
            } else {
                AuditQuotaClass::Change
            },
            body,
        }
    }

    /// The audit record of a change that an operator's command made directly in the catalog.
    #[must_use]
    pub fn of_command(
        service: &str,
        operation: &str,
        region: &RegionName,
        account: &AccountId,
    ) -> AuditEventBuilder {
        let call = GlobalConditionContext {
            now_s: UnixMillis::now().seconds(),
            region: region.as_str(),
            user_agent: Some("quorate"),
            ..GlobalConditionContext::default()
        };
        AuditEventBuilder::new(
            service,
            &AuditedOperation::new(operation, AuditCategory::Change),
            &call,
            "",
        )
        .by("", Some(&CallerPermissions::root(account.as_str())))
    }

    /// Sets the audit record's caller. `permissions` is none if the signature was invalid.
    #[must_use]
    pub fn by(
        mut self,
        access_key: &str,
        permissions: Option<&CallerPermissions>,
    ) -> AuditEventBuilder {
        if let Some(permissions) = permissions {
            let mut who = match &permissions.principal {
                Principal::Root => json!({ "type": "Root" }),
                Principal::User(name) => json!({ "type": "IAMUser", "userName": name }),
                Principal::Role(arn) => json!({
                    "type": "AssumedRole",
                    "sessionContext": { "sessionIssuer": { "type": "Role", "arn": arn, "userName": arn.rsplit('/').next() } },
                }),
            };
            if let Some((_, source)) = permissions
                .keys
                .iter()
                .find(|(key, _)| key == "aws:SourceIdentity")
            {
                who["sessionContext"]["sourceIdentity"] = json!(source);
            }
            who["principalId"] = json!(permissions.id);
            who["arn"] = json!(permissions.arn);
            who["accountId"] = json!(permissions.account);
            self.body["userIdentity"] = who;
            self.body["recipientAccountId"] = json!(permissions.account);
        } else {
            self.class = AuditQuotaClass::Unauthenticated;
        }
        // Record only the start of an unverified access key id that is longer than 20 characters. The client may have swapped its
        // key's id and secret.
        let visible = if permissions.is_some() || access_key.len() <= 20 {
            128
        } else {
            4
        };
        self.body["userIdentity"]["accessKeyId"] = json!(format!("{access_key:.visible$}"));
        self
    }

    /// Adds the ARNs of the resources in the call's required permissions to the audit record.
    #[must_use]
    pub fn on(mut self, needs: &[RequiredPermission]) -> AuditEventBuilder {
        let mut seen = BTreeSet::new();
        let arns = needs
            .iter()
            .filter(|need| need.demand != CallerAllowRequirement::NoDenyIfStrict)
            .map(|need| &need.resource)
            .filter(|arn| *arn != "*" && seen.insert(*arn));
        self.body["resources"] = arns
            .take(RESOURCES_MAX)
            .map(|arn| json!({ "ARN": format!("{arn:.600}") }))
            .collect();
        self
    }

    /// Adds the parameters of a management call, without secrets.
    #[must_use]
    pub fn with_parameters(
        mut self,
        call: &AuthenticatedApiCall,
        operation: &AuditedOperation,
    ) -> AuditEventBuilder {
        if self.body["managementEvent"] == true {
            self.body["requestParameters"] = parameters::audited(call, operation.audited);
        }
        self
    }

    /// Adds a field to `additionalEventData`.
    pub fn remark(&mut self, name: &str, text: &str) {
        self.body["additionalEventData"][name] = json!(format!("{text:.1024}"));
    }

    /// Records that the gateway refused the call before it reached a service.
    #[must_use]
    pub fn refused(mut self, error: &ApiRequestRejection) -> AuditEventBuilder {
        // Keep only access-denied messages: others may quote a parameter or a header.
        if error.code.starts_with("AccessDenied") {
            self.body["errorMessage"] = json!(format!("{:.1024}", error.message));
        }
        self.failed(error.code)
    }

    /// Records the service's response. Of a success only the id of a new key or grant is kept, and of an error only its code.
    #[must_use]
    pub fn answered(
        mut self,
        status: StatusCode,
        headers: &http::HeaderMap,
        body: &[u8],
    ) -> AuditEventBuilder {
        let text = String::from_utf8_lossy(&body[..body.len().min(4_096)]);
        let between = |open: &str, close: char| text.split_once(open)?.1.split(close).next();
        if status.as_u16() < 400 {
            let name = self.body["eventName"].as_str();
            let access_key = || json!({ "accessKeyId": between("<AccessKeyId>", '<') });
            let parsed = || serde_json::from_slice::<Value>(body).unwrap_or_default();
            self.body["responseElements"] = match name {
                Some("CreateAccessKey") => json!({ "accessKey": access_key() }),
                Some("AssumeRole" | "GetSessionToken") => json!({ "credentials": access_key() }),
                Some("CreateGrant") => json!({ "grantId": parsed()["GrantId"] }),
                Some("CreateKey") => {
                    let key = &parsed()["KeyMetadata"];
                    json!({ "keyMetadata": { "keyId": key["KeyId"], "arn": key["Arn"] } })
                }
                _ => return self,
            };
            return self;
        }
        let in_header = headers
            .get("x-amzn-errortype")
            .and_then(|code| code.to_str().ok());
        let in_body = if text.starts_with('<') {
            between("<Code>", '<')
        } else {
            between("\"__type\":\"", '"')
        };
        let code = in_header
            .or(in_body)
            .and_then(|code| code.rsplit('#').next());
        self.failed(code.unwrap_or(status.as_str()))
    }

    fn failed(mut self, code: &str) -> AuditEventBuilder {
        self.body["errorCode"] = json!(format!("{code:.128}"));
        if self.class != AuditQuotaClass::Unauthenticated {
            self.class = AuditQuotaClass::Refusal;
        }
        self
    }
}
