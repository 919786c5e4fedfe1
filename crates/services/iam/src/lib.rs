//! Keys and their permissions: IAM's entities and API, STS's sessions, and the gate that authorizes and records calls.
//!
//! Must not know any other service's resources: each service names what its calls need (`docs/design/security.md`).

mod account;
mod api;
mod directory;
mod error;
mod gate;
mod managed;
mod model;
mod session;
mod short_way;

pub use account::Account;
pub use api::{IamService, StsService};
pub use directory::{AccessKey, Directory};
pub use error::IamError;
pub use gate::{Caller, Enforcement, Gate};
pub use model::{AccessKeyRecord, generate_key};
pub use short_way::{Limits, UserKey};
