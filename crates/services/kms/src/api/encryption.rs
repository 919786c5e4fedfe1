//! Encryption, decryption, data keys and random bytes.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::refusal::{Refusal, Reply};
use super::request::Request;
use crate::ciphertext::{Ciphertext, EncryptionContext};
use crate::key::SYMMETRIC;

const PLAINTEXT_BYTES_MAX: usize = 4_096;
const CIPHERTEXT_BYTES_MAX: usize = 6_144;
const CONTEXT_BYTES_MAX: usize = 8_192;
const RANDOM_BYTES_MAX: u64 = 1_024;

fn random_bytes(count: u64) -> Vec<u8> {
    (0..count).map(|_| rand::random()).collect()
}

// `side` is the prefix of the members' names: `Source` or `Destination` in `ReEncrypt`, and otherwise empty.
impl Request<'_> {
    fn bytes(&self, name: &str, max: usize) -> Result<Vec<u8>, Refusal> {
        let bytes = BASE64_STANDARD.decode(self.required::<&str>(name)?).ok();
        bytes
            .filter(|bytes| (1..=max).contains(&bytes.len()))
            .ok_or_else(|| Refusal::Invalid(format!("{name} must be 1 to {max} bytes in base64.")))
    }

    pub(super) fn encryption_context(&self, side: &str) -> Result<EncryptionContext, Refusal> {
        let context: EncryptionContext = self
            .optional(&format!("{side}EncryptionContext"))?
            .unwrap_or_default();
        if json!(context).to_string().len() > CONTEXT_BYTES_MAX {
            return Err(Refusal::Invalid(format!(
                "An encryption context has at most {CONTEXT_BYTES_MAX} bytes."
            )));
        }
        Ok(context)
    }

    fn check_algorithm(&self, side: &str) -> Result<(), Refusal> {
        self.only(&format!("{side}EncryptionAlgorithm"), SYMMETRIC)
            .map_err(|_| Refusal::Algorithm)
    }

    /// The id of the key that made the request's ciphertext.
    pub(super) fn ciphertexts_key(&self) -> Result<String, Refusal> {
        let blob = self.bytes("CiphertextBlob", CIPHERTEXT_BYTES_MAX)?;
        Ok(Ciphertext::parse(&blob)
            .ok_or(Refusal::Ciphertext)?
            .key_id
            .to_owned())
    }

    fn seal(&self, side: &str, plaintext: Vec<u8>) -> Reply {
        self.check_algorithm(side)?;
        let key = self.enabled_key(self.required(&format!("{side}KeyId"))?)?;
        let blob = Ciphertext::seal(
            &key.id,
            &key.record.materials,
            &self.encryption_context(side)?,
            plaintext,
        );
        self.refuse_dry_run()?;
        Ok(json!({ "KeyId": key.record.arn, "CiphertextBlob": BASE64_STANDARD.encode(blob) }))
    }

    /// The key's ARN and the plaintext.
    fn open(&self, side: &str) -> Result<(String, Vec<u8>), Refusal> {
        self.check_algorithm(side)?;
        let blob = self.bytes("CiphertextBlob", CIPHERTEXT_BYTES_MAX)?;
        let ciphertext = Ciphertext::parse(&blob).ok_or(Refusal::Ciphertext)?;
        if let Some(named) = self.optional(&format!("{side}KeyId"))?
            && self.any_key(named)?.id != ciphertext.key_id
        {
            return Err(Refusal::IncorrectKey);
        }
        let key = self.enabled_key(ciphertext.key_id)?.record;
        let plaintext = ciphertext.open(&key.materials, &self.encryption_context(side)?);
        Ok((key.arn, plaintext.ok_or(Refusal::Ciphertext)?))
    }

    pub(super) fn encrypt(&self) -> Reply {
        let mut answer = self.seal("", self.bytes("Plaintext", PLAINTEXT_BYTES_MAX)?)?;
        answer["EncryptionAlgorithm"] = json!(SYMMETRIC);
        Ok(answer)
    }

    pub(super) fn decrypt(&self) -> Reply {
        self.only("Recipient", Value::Null)?;
        let (arn, plaintext) = self.open("")?;
        self.refuse_dry_run()?;
        Ok(
            json!({ "KeyId": arn, "Plaintext": BASE64_STANDARD.encode(plaintext), "EncryptionAlgorithm": SYMMETRIC }),
        )
    }

    pub(super) fn re_encrypt(&self) -> Reply {
        let (source, plaintext) = self.open("Source")?;
        let mut answer = self.seal("Destination", plaintext)?;
        answer["SourceKeyId"] = json!(source);
        answer["SourceEncryptionAlgorithm"] = json!(SYMMETRIC);
        answer["DestinationEncryptionAlgorithm"] = json!(SYMMETRIC);
        Ok(answer)
    }

    pub(super) fn generate_data_key(&self, with_plaintext: bool) -> Reply {
        self.only("Recipient", Value::Null)?;
        let data_key = random_bytes(
            match (
                self.optional("KeySpec")?,
                self.number("NumberOfBytes", 1..=RANDOM_BYTES_MAX)?,
            ) {
                (Some("AES_256"), None) => 32,
                (Some("AES_128"), None) => 16,
                (None, Some(count)) => count,
                _ => {
                    return Err(Refusal::Invalid(
                        "Specify either NumberOfBytes, or a KeySpec of AES_256 or AES_128.".into(),
                    ));
                }
            },
        );
        let mut answer = self.seal("", data_key.clone())?;
        answer["Plaintext"] = json!(with_plaintext.then(|| BASE64_STANDARD.encode(data_key)));
        Ok(answer)
    }

    pub(super) fn generate_random(&self) -> Reply {
        self.only("Recipient", Value::Null)?;
        self.only("CustomKeyStoreId", "")?;
        let count = self.number("NumberOfBytes", 1..=RANDOM_BYTES_MAX)?;
        let count =
            count.ok_or_else(|| Refusal::Invalid("The request needs NumberOfBytes.".into()))?;
        Ok(json!({ "Plaintext": BASE64_STANDARD.encode(random_bytes(count)) }))
    }
}
