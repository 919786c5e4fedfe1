//! The form of a `CiphertextBlob`. Users store these, so every release must decrypt it.
//!
//! ```text
//! ["QKM" 1] [key id, 36] [generation of the material, 4] [sealed bytes]
//! ```
//! The encryption key is derived from the material and the encryption context, so another context cannot decrypt.

use std::collections::BTreeMap;

use quorate_cipher::EncryptionKey;

use crate::key::KeyMaterial;

const MAGIC: &[u8] = b"QKM\x01";
const KEY_ID_BYTES: usize = 36;

pub(crate) type EncryptionContext = BTreeMap<String, String>;

pub(crate) struct ParsedCiphertextBlob<'a> {
    pub(crate) key_id: &'a str,
    generation: u32,
    encrypted: &'a [u8],
}

impl ParsedCiphertextBlob<'_> {
    pub(crate) fn encrypt(
        key_id: &str,
        materials: &[KeyMaterial],
        context: &EncryptionContext,
        plaintext: Vec<u8>,
    ) -> Vec<u8> {
        let (generation, newest) = (0_u32..)
            .zip(materials)
            .last()
            .expect("a stored key has material");
        let encrypted = encryption_key(newest, context).encrypt(plaintext);
        [
            MAGIC,
            key_id.as_bytes(),
            &generation.to_be_bytes(),
            &encrypted,
        ]
        .concat()
    }

    /// Parses a `CiphertextBlob`; none for bytes that Quorate did not make.
    pub(crate) fn parse(blob: &[u8]) -> Option<ParsedCiphertextBlob<'_>> {
        let (key_id, rest) = blob.strip_prefix(MAGIC)?.split_at_checked(KEY_ID_BYTES)?;
        let (generation, encrypted) = rest.split_first_chunk()?;
        Some(ParsedCiphertextBlob {
            key_id: str::from_utf8(key_id).ok()?,
            generation: u32::from_be_bytes(*generation),
            encrypted,
        })
    }

    /// Decrypts the ciphertext. None if the bytes or the context differ from those of the encryption.
    pub(crate) fn open(
        &self,
        materials: &[KeyMaterial],
        context: &EncryptionContext,
    ) -> Option<Vec<u8>> {
        let material = materials.get(self.generation as usize)?;
        encryption_key(material, context)
            .decrypt(self.encrypted)
            .ok()
    }
}

fn encryption_key(material: &KeyMaterial, context: &EncryptionContext) -> EncryptionKey {
    let mut purpose = Vec::new();
    for text in context.iter().flat_map(|(name, value)| [name, value]) {
        purpose.extend((text.len() as u64).to_be_bytes());
        purpose.extend(text.as_bytes());
    }
    material.secret.derive(&purpose)
}

#[cfg(test)]
mod tests;
