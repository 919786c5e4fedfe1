//! The databases whose master passwords are secrets.

use quorate_control::{CatalogError, Txn, View};
use quorate_wire::framework::TagMap;

/// The DB instance or cluster whose master password a managed secret holds.
pub struct OwningDatabase {
    /// The key of the secret's tag that holds the database's ARN. AWS's rotation functions look for it.
    pub arn_tag: &'static str,
    /// The last part of the database's ARN, as in `db:shop`.
    pub resource: String,
    /// The database's tags.
    pub tags: TagMap,
    /// Whether the database is available, so that it can apply a new password at once.
    pub is_available: bool,
    /// Whether the secret's newest password has not been applied to the database's engine yet.
    pub awaits_password: bool,
}

/// RDS, as Secrets Manager sees it. Both methods take a secret's id, and give none if no database has that secret.
pub trait OwningDatabaseHook: Send + Sync {
    /// The secret's database.
    fn find(&self, view: &View, secret: &str) -> Result<Option<OwningDatabase>, CatalogError>;

    /// A transaction that orders the database to take a password.
    fn set_password(
        &self,
        view: &View,
        secret: &str,
        password: &str,
    ) -> Result<Option<Txn>, CatalogError>;
}
