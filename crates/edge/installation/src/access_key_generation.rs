//! Generates access keys, and stores them in a catalog.

use std::path::Path;

use anyhow::{Context, bail, ensure};

use quorate_base::{AccountId, UnixMillis};
use quorate_control::{Catalog, CatalogError, Txn};
use quorate_iam::AdminAccessKeyRecord;

use crate::layout::InitialAccessKey;

/// A new access key, in AWS's form: `AKIA` and 16 of A-Z and 2-7; 40 characters of base64's alphabet.
pub fn generate() -> InitialAccessKey {
    let (access_key_id, secret_access_key) = quorate_iam::generate_key();
    InitialAccessKey {
        access_key_id,
        secret_access_key,
    }
}

/// The environment variables that preset the first access key: its id, and its secret.
pub const KEY_VARIABLES: [&str; 2] = ["QUORATE_ACCESS_KEY_ID", "QUORATE_SECRET_ACCESS_KEY"];

/// Reads the access key that the operator has preset, from `file` or else from environment variables. None if neither gives one.
pub fn chosen(file: Option<&Path>) -> anyhow::Result<Option<InitialAccessKey>> {
    let variables =
        KEY_VARIABLES.map(|name| std::env::var(name).ok().filter(|value| !value.is_empty()));
    let (id, secret) = match (file, variables) {
        (Some(file), _) => {
            let key = quorate_archive::AwsSigningCredentials::load_file(file)
                .context("cannot use --key-file")?;
            (key.access_key_id, key.secret_access_key)
        }
        (None, [Some(id), Some(secret)]) => (id, secret),
        (None, [None, None]) => return Ok(None),
        (None, _) => bail!("set both {}, or neither", KEY_VARIABLES.join(" and ")),
    };
    // Allow only characters that need no quoting in shells and Terraform.
    let is_made_of = |text: &str, marks: &str| {
        text.len() <= 128
            && text
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || marks.contains(c))
    };
    ensure!(
        is_made_of(&id, "-_"),
        "an access key id has up to 128 letters, digits, `-` and `_`"
    );
    ensure!(
        is_made_of(&secret, "-_+/=."),
        "a secret access key has up to 128 letters, digits and `-_+/=.`"
    );
    Ok(Some(InitialAccessKey {
        access_key_id: id,
        secret_access_key: secret,
    }))
}

/// Stores an access key in a catalog, or updates its secret if it exists.
pub async fn store(
    catalog: &Catalog,
    credentials: &InitialAccessKey,
    account: &AccountId,
) -> Result<(), CatalogError> {
    let record = AdminAccessKeyRecord {
        secret: credentials.secret_access_key.clone(),
        account: account.clone(),
        created_at: UnixMillis::now(),
    };
    let id = &credentials.access_key_id;
    let txn = match catalog.read::<AdminAccessKeyRecord>(id).await? {
        Some(stored) if stored.record.secret == record.secret => return Ok(()),
        Some(stored) => Txn::new().replace(
            &stored,
            &AdminAccessKeyRecord {
                secret: record.secret,
                ..stored.record.clone()
            },
        ),
        None => Txn::new().insert(id, &record),
    };
    catalog.commit(txn).await.map(drop)
}
