//! IAM and STS with authorization, on a catalog in memory. Sources: the IAM user guide, and `docs/reference/access.md`.

mod authorization;
mod authorized_call_client;
mod sessions;
mod user_permissions;
