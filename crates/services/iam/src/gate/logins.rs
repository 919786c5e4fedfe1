//! Logins to databases and caches by token. The engine's own node authorizes them.

use std::sync::Arc;

use http::HeaderMap;

use quorate_base::UnixMillis;
use quorate_cloudtrail::Event;
use quorate_policy::Circumstances;
use quorate_wire::access::{Effect, Operation, unreadable};
use quorate_wire::sigv4::token::{Expected, LoginCheck, LoginNeeds, check};
use quorate_wire::sigv4::{Verifier, session_token};

use crate::gate::calls::{Case, Gate};

impl Gate {
    /// Returns the function with which agents verify an IAM token and its permissions, at each login to a database or cache.
    #[must_use]
    pub fn login_check(self: Arc<Self>) -> LoginCheck {
        let verifier = Verifier::default();
        Arc::new(move |token, expected, needs| self.admit_login(&verifier, token, expected, needs))
    }

    fn admit_login(
        &self,
        verifier: &Verifier,
        token: &str,
        expected: &Expected<'_>,
        needs: LoginNeeds<'_>,
    ) -> Result<(), String> {
        let now = UnixMillis::now();
        let session = session_token(token, &HeaderMap::new());
        let service = expected.audience.service;
        let operation = Operation::new("Connect", Effect::DataRead);
        // The login counts as secure transport, because engines accept tokens only over TLS.
        let circumstances = Circumstances {
            now_s: now.seconds(),
            region: expected.region.as_str(),
            is_secure: true,
            ..Circumstances::default()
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
                &Event::new(service, &operation, &circumstances, "")
                    .by(&claimed, None)
                    .refused(&unreadable("AccessDenied", &why)),
            );
            return Err(why.to_string());
        }
        let key = found.expect("a signature holds only with a key");
        let case = Case {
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
