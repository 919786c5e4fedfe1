//! Keys and their permissions: IAM's entities and API, STS's sessions, and the gate that authorizes and records calls.
//!
//! Must not know any other service's resources: each service names what its calls need (`docs/design/security.md`).

mod account_snapshot;
mod api;
mod authorization;
mod directory;
mod error;
mod managed_policies;
mod model;
mod session_token;
mod user_key_shortcut;

pub use account_snapshot::AccountSnapshot;
pub use api::{IamService, StsService};
pub use authorization::{AuthenticatedCaller, Authorizer, PolicyEnforcementMode};
pub use directory::{IamDirectory, ResolvedAccessKey};
pub use error::IamError;
pub use model::{AdminAccessKeyRecord, generate_key};
pub use user_key_shortcut::{IamUserAccessKey, LimitedKeyScope};
