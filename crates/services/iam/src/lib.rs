//! Keys and their permissions: IAM's entities and API, STS's sessions, and the gate that authorizes and records calls.
//!
//! Must not know any other service's resources: each service names what its calls need (`docs/design/security.md`).

mod account;
mod api;
mod authorization;
mod directory;
mod error;
mod limited_keys;
mod managed_policies;
mod model;
mod session;

pub use account::AccountSnapshot;
pub use api::{IamService, StsService};
pub use authorization::{AuthenticatedCaller, Authorizer, PolicyEnforcement};
pub use directory::{AccessKey, IamDirectory};
pub use error::IamError;
pub use limited_keys::{KeyPermissions, UserKey};
pub use model::{AccessKeyRecord, generate_key};
