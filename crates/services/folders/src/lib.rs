//! Encrypts the folders of members with keys from the catalog, and says where that is not possible.
//!
//! Must not know what a folder holds, nor any service's records.

mod encrypted_folder;
mod required_storage_encryption;

pub use encrypted_folder::{EncryptedFolder, EncryptionError, REMEDY, UNENCRYPTED};
pub use required_storage_encryption::refusal;
