//! Authorizes and audits every call in one place: API calls, the console's calls, forwarded calls, and logins.

mod calls;
mod condition_key_warning;
mod database_logins;
mod unhandled_calls;

pub use calls::{AuthenticatedCaller, Authorizer, PolicyEnforcementMode};
