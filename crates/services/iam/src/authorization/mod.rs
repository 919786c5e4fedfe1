//! Authorizes and audits every call in one place: API calls, the console's calls, forwarded calls, and logins.

mod authorizer;
mod condition_key_warning;
mod database_logins;
mod unhandled_calls;

pub use authorizer::{AuthenticatedCaller, Authorizer, PolicyEnforcementMode};
