//! Encryption, decryption, data keys and random bytes.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use quorate_wire::framework::{ApiHandlerError, OperationResult, TrackedParameter, require};
use serde_json::json;

use super::errors::invalid_ciphertext;
use super::request::KmsRequest;
use crate::api::model::Input;
use crate::ciphertext::{EncryptionContext, ParsedCiphertextBlob};
use crate::key::SYMMETRIC;

const PLAINTEXT_BYTES_MAX: usize = 4_096;
const CIPHERTEXT_BYTES_MAX: usize = 6_144;
const CONTEXT_BYTES_MAX: usize = 8_192;
const RANDOM_BYTES_MAX: u64 = 1_024;

fn random_bytes(count: u64) -> Vec<u8> {
    (0..count).map(|_| rand::random()).collect()
}

/// The request parameters that say how to encrypt or decrypt. `ReEncrypt` has two such sets.
#[derive(Clone, Copy)]
pub(super) struct EncryptionParameters<'a> {
    pub(super) key: &'a TrackedParameter<String>,
    context: &'a TrackedParameter<EncryptionContext>,
    algorithm: &'a TrackedParameter<String>,
}

impl Input {
    pub(super) fn cipher(&self) -> EncryptionParameters<'_> {
        EncryptionParameters {
            key: &self.key_id,
            context: &self.encryption_context,
            algorithm: &self.encryption_algorithm,
        }
    }

    pub(super) fn source(&self) -> EncryptionParameters<'_> {
        EncryptionParameters {
            key: &self.source_key_id,
            context: &self.source_encryption_context,
            algorithm: &self.source_encryption_algorithm,
        }
    }

    pub(super) fn destination(&self) -> EncryptionParameters<'_> {
        EncryptionParameters {
            key: &self.destination_key_id,
            context: &self.destination_encryption_context,
            algorithm: &self.destination_encryption_algorithm,
        }
    }
}

impl EncryptionParameters<'_> {
    pub(super) fn context(self) -> Result<EncryptionContext, ApiHandlerError> {
        let context = self.context.cloned().unwrap_or_default();
        require(
            json!(context).to_string().len() <= CONTEXT_BYTES_MAX,
            || format!("An encryption context has at most {CONTEXT_BYTES_MAX} bytes."),
        )?;
        Ok(context)
    }

    fn require_symmetric(self) -> Result<(), ApiHandlerError> {
        self.algorithm.only(SYMMETRIC).map_err(|_| {
            ApiHandlerError::coded(
                "InvalidKeyUsageException",
                "The key's only encryption algorithm is SYMMETRIC_DEFAULT.",
            )
        })
    }
}

fn decoded(member: &TrackedParameter<String>, max: usize) -> Result<Vec<u8>, ApiHandlerError> {
    let bytes = BASE64_STANDARD.decode(member.required()?).ok();
    bytes
        .filter(|bytes| (1..=max).contains(&bytes.len()))
        .ok_or_else(|| {
            ApiHandlerError::Invalid(format!(
                "{} must be 1 to {max} bytes in base64.",
                member.name
            ))
        })
}

impl KmsRequest<'_> {
    fn refuse_recipient(&self) -> Result<(), ApiHandlerError> {
        self.input.recipient.get().map_or(Ok(()), |_| {
            Err(ApiHandlerError::NotOffered("Recipient".into()))
        })
    }

    /// The id of the KMS key that encrypted the request's `CiphertextBlob`.
    pub(super) fn ciphertexts_key(&self) -> Result<String, ApiHandlerError> {
        let blob = decoded(&self.input.ciphertext_blob, CIPHERTEXT_BYTES_MAX)?;
        Ok(ParsedCiphertextBlob::parse(&blob)
            .ok_or_else(invalid_ciphertext)?
            .key_id
            .to_owned())
    }

    fn ciphertext_of(
        &self,
        cipher: EncryptionParameters<'_>,
        plaintext: Vec<u8>,
    ) -> OperationResult {
        cipher.require_symmetric()?;
        let key = self.enabled_key(cipher.key.required()?)?;
        let blob = ParsedCiphertextBlob::encrypt(
            &key.id,
            &key.record.materials,
            &cipher.context()?,
            plaintext,
        );
        self.refuse_dry_run()?;
        Ok(json!({ "KeyId": key.record.arn, "CiphertextBlob": BASE64_STANDARD.encode(blob) }))
    }

    /// Decrypts the request's ciphertext. Returns the key's ARN and the plaintext.
    fn open(&self, cipher: EncryptionParameters<'_>) -> Result<(String, Vec<u8>), ApiHandlerError> {
        cipher.require_symmetric()?;
        let blob = decoded(&self.input.ciphertext_blob, CIPHERTEXT_BYTES_MAX)?;
        let ciphertext = ParsedCiphertextBlob::parse(&blob).ok_or_else(invalid_ciphertext)?;
        if let Some(named) = cipher.key.text()
            && self.any_key(named)?.id != ciphertext.key_id
        {
            return Err(ApiHandlerError::coded(
                "IncorrectKeyException",
                "The key ID in the request does not identify a CMK that can perform this operation.",
            ));
        }
        let key = self.enabled_key(ciphertext.key_id)?.record;
        let plaintext = ciphertext.open(&key.materials, &cipher.context()?);
        Ok((key.arn, plaintext.ok_or_else(invalid_ciphertext)?))
    }

    pub(super) fn encrypt(&self) -> OperationResult {
        let mut answer = self.ciphertext_of(
            self.input.cipher(),
            decoded(&self.input.plaintext, PLAINTEXT_BYTES_MAX)?,
        )?;
        answer["EncryptionAlgorithm"] = json!(SYMMETRIC);
        Ok(answer)
    }

    pub(super) fn decrypt(&self) -> OperationResult {
        self.refuse_recipient()?;
        let (arn, plaintext) = self.open(self.input.cipher())?;
        self.refuse_dry_run()?;
        Ok(
            json!({ "KeyId": arn, "Plaintext": BASE64_STANDARD.encode(plaintext), "EncryptionAlgorithm": SYMMETRIC }),
        )
    }

    pub(super) fn re_encrypt(&self) -> OperationResult {
        let (source, plaintext) = self.open(self.input.source())?;
        let mut answer = self.ciphertext_of(self.input.destination(), plaintext)?;
        answer["SourceKeyId"] = json!(source);
        answer["SourceEncryptionAlgorithm"] = json!(SYMMETRIC);
        answer["DestinationEncryptionAlgorithm"] = json!(SYMMETRIC);
        Ok(answer)
    }

    pub(super) fn generate_data_key(&self, with_plaintext: bool) -> OperationResult {
        self.refuse_recipient()?;
        let data_key = random_bytes(
            match (
                self.input.key_spec.text(),
                self.input.number_of_bytes.within(1..=RANDOM_BYTES_MAX)?,
            ) {
                (Some("AES_256"), None) => 32,
                (Some("AES_128"), None) => 16,
                (None, Some(count)) => count,
                _ => {
                    return Err(ApiHandlerError::Invalid(
                        "Specify either NumberOfBytes, or a KeySpec of AES_256 or AES_128.".into(),
                    ));
                }
            },
        );
        let mut answer = self.ciphertext_of(self.input.cipher(), data_key.clone())?;
        answer["Plaintext"] = json!(with_plaintext.then(|| BASE64_STANDARD.encode(data_key)));
        Ok(answer)
    }

    pub(super) fn generate_random(&self) -> OperationResult {
        self.refuse_recipient()?;
        self.input.custom_key_store_id.only("")?;
        let count = self.input.number_of_bytes.within(1..=RANDOM_BYTES_MAX)?;
        let count = count
            .ok_or_else(|| ApiHandlerError::Invalid("The request needs NumberOfBytes.".into()))?;
        Ok(json!({ "Plaintext": BASE64_STANDARD.encode(random_bytes(count)) }))
    }
}
