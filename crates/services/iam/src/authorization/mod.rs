//! Authorizes and audits every call in one place: API calls, the console's calls, forwarded calls, and logins.

mod calls;
mod forwarded;
mod logins;
mod policy_warning;

pub use calls::{AuthenticatedCaller, Authorizer, PolicyEnforcement};
