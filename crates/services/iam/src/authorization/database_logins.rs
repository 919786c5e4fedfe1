//! Logins to databases and caches by token. The engine's own node authorizes them.

use std::sync::Arc;

use http::HeaderMap;

use quorate_base::UnixMillis;
use quorate_cloudtrail::AuditEventBuilder;
use quorate_policy::GlobalConditionContext;
use quorate_wire::call_permissions::{AuditCategory, AuditedOperation, unreadable};
use quorate_wire::sigv4::login_token::{
    ExpectedLogin, LoginTokenChecker, RequiredLoginPermissionsFn, check,
};
use quorate_wire::sigv4::{SignatureVerifier, session_token};

use crate::authorization::authorizer::{Authorizer, CallToAuthorize};

impl Authorizer {
    /// Returns the function with which agents verify an IAM token and its permissions, at each login to a database or cache.
    #[must_use]
    pub fn login_check(self: Arc<Self>) -> LoginTokenChecker {
        let verifier = SignatureVerifier::default();
        Arc::new(move |token, expected, needs| self.admit_login(&verifier, token, expected, needs))
    }

    fn admit_login(
        &self,
        verifier: &SignatureVerifier,
        token: &str,
        expected: &ExpectedLogin<'_>,
        needs: RequiredLoginPermissionsFn<'_>,
    ) -> Result<(), String> {
        let now = UnixMillis::now();
        let session = session_token(token, &HeaderMap::new());
        let service = expected.audience.service;
        let operation = AuditedOperation::new("Connect", AuditCategory::DataRead);
        // The login counts as secure transport, because engines accept tokens only over TLS.
        let circumstances = GlobalConditionContext {
            now_s: now.seconds(),
            region: expected.region.as_str(),
            is_secure: true,
            ..GlobalConditionContext::default()
        };
        let mut claimed = String::new();
        let mut found = None;
        let checked = check(verifier, token, expected, now, |id| {
            id.clone_into(&mut claimed);
            found = self.directory.find(id, session.as_deref()).ok();
            found.as_ref().map(|key| key.secret.clone())
        });
        if let Err(why) = checked {
            self.trail.note(
                &AuditEventBuilder::new(service, &operation, &circumstances, "")
                    .by(&claimed, None)
                    .refused(&unreadable("AccessDenied", &why)),
            );
            return Err(why.to_string());
        }
        let key = found.expect("a signature holds only with a key");
        let case = CallToAuthorize {
            key: &key,
            service,
            operation,
            circumstances,
            needs: Ok(needs(key.account.as_str())),
            request_id: "",
            call: None,
        };
        if let Some(event) = self.decide(&case).map_err(|error| error.message)? {
            self.trail.note(&event);
        }
        Ok(())
    }
}
