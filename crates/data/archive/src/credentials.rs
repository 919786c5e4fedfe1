//! The access key for S3: of a role, from a file, or from the environment. It is never logged and never shown.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential};
use object_store::{CredentialProvider, StaticCredentialProvider};

use crate::{ArchiveBucketConfig, ArchiveError};

/// An AWS access key that signs requests, such as those to the archive's S3 bucket.
#[derive(Clone, PartialEq, Eq)]
pub struct AwsSigningCredentials {
    /// The access key id.
    pub access_key_id: String,
    /// The secret access key.
    pub secret_access_key: String,
    /// The token of a temporary key.
    pub session_token: Option<String>,
}

impl fmt::Debug for AwsSigningCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AwsSigningCredentials(hidden)")
    }
}

/// Environment variables that pass an IAM role to a process, with their `object_store` keys. Others are ignored: `quorate env`
/// sets an endpoint and a key that are not the archive's.
const ROLE_VARIABLES: [(&str, AmazonS3ConfigKey); 8] = [
    (
        "AWS_WEB_IDENTITY_TOKEN_FILE",
        AmazonS3ConfigKey::WebIdentityTokenFile,
    ),
    ("AWS_ROLE_ARN", AmazonS3ConfigKey::RoleArn),
    ("AWS_ROLE_SESSION_NAME", AmazonS3ConfigKey::RoleSessionName),
    ("AWS_ENDPOINT_URL_STS", AmazonS3ConfigKey::StsEndpoint),
    (
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
        AmazonS3ConfigKey::ContainerCredentialsRelativeUri,
    ),
    (
        "AWS_CONTAINER_CREDENTIALS_FULL_URI",
        AmazonS3ConfigKey::ContainerCredentialsFullUri,
    ),
    (
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
        AmazonS3ConfigKey::ContainerAuthorizationTokenFile,
    ),
    (
        "AWS_EC2_METADATA_SERVICE_ENDPOINT",
        AmazonS3ConfigKey::MetadataEndpoint,
    ),
];

/// Gives a client its credentials: a role where the configuration asks for one, else its file, else the environment's key.
///
/// # Errors
/// [`ArchiveError::Refused`] when there is no key, [`ArchiveError::Io`] when the file cannot be read.
pub(crate) fn sign_with(
    builder: AmazonS3Builder,
    config: &ArchiveBucketConfig,
) -> Result<AmazonS3Builder, ArchiveError> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    if config.use_role {
        // Without a static key, `object_store` picks a credential provider, which refreshes the role's credentials.
        let set = ROLE_VARIABLES
            .into_iter()
            .filter_map(|(name, key)| Some((key, variable(name)?)));
        return Ok(set.fold(builder, |builder, (key, value)| {
            builder.with_config(key, value)
        }));
    }
    if let Some(path) = &config.credentials_file {
        let file = CredentialsFile {
            last: Mutex::new(Arc::new(AwsSigningCredentials::load_file(path)?.into())),
            path: path.clone(),
        };
        return Ok(builder.with_credentials(Arc::new(file)));
    }
    let key = AwsSigningCredentials::pick(variable).ok_or_else(|| {
        refused(String::from(
            "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not set, and neither credentials_file nor use_role is configured",
        ))
    })?;
    Ok(
        builder.with_credentials(Arc::new(StaticCredentialProvider::new(
            AwsCredential::from(key),
        ))),
    )
}

/// A file that is read for each request, so that its owner can renew the key.
struct CredentialsFile {
    path: PathBuf,
    /// The last access key that was read from the credentials file, used while the file is being replaced.
    last: Mutex<Arc<AwsCredential>>,
}

impl fmt::Debug for CredentialsFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CredentialsFile({})", self.path.display())
    }
}

#[async_trait]
impl CredentialProvider for CredentialsFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let path = self.path.clone();
        let read =
            tokio::task::spawn_blocking(move || AwsSigningCredentials::load_file(&path)).await?;
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        match read {
            Ok(key) => *last = Arc::new(key.into()),
            Err(error) => tracing::warn!(%error, "the last key for the archive is used again"),
        }
        Ok(last.clone())
    }
}

impl From<AwsSigningCredentials> for AwsCredential {
    fn from(key: AwsSigningCredentials) -> AwsCredential {
        AwsCredential {
            key_id: key.access_key_id,
            secret_key: key.secret_access_key,
            token: key.session_token,
        }
    }
}

impl AwsSigningCredentials {
    /// Reads the section `[default]` of a file in the form of AWS's `~/.aws/credentials`.
    ///
    /// # Errors
    /// [`ArchiveError::Io`]; [`ArchiveError::Refused`] if it has no key.
    pub fn load_file(path: &Path) -> Result<AwsSigningCredentials, ArchiveError> {
        let text = std::fs::read_to_string(path)
            .map_err(ArchiveError::io(format!("reading {}", path.display())))?;
        let values = default_section(&text);
        AwsSigningCredentials::pick(|name| {
            let found = values
                .iter()
                .rev()
                .find(|(key, _)| name.eq_ignore_ascii_case(key));
            found.map(|(_, value)| (*value).to_owned())
        })
        .ok_or_else(|| {
            refused(format!(
                "{} has no aws_access_key_id and aws_secret_access_key in its section [default]",
                path.display()
            ))
        })
    }

    fn pick(value: impl Fn(&str) -> Option<String>) -> Option<AwsSigningCredentials> {
        let value = |name: &str| value(name).filter(|text| !text.is_empty());
        Some(AwsSigningCredentials {
            access_key_id: value("AWS_ACCESS_KEY_ID")?,
            secret_access_key: value("AWS_SECRET_ACCESS_KEY")?,
            session_token: value("AWS_SESSION_TOKEN"),
        })
    }
}

fn refused(detail: String) -> ArchiveError {
    ArchiveError::Refused {
        doing: String::from("reading the credentials for S3"),
        detail,
    }
}

/// The settings in a credentials file's `[default]` section, in order. Lines before the first section count too.
fn default_section(text: &str) -> Vec<(&str, &str)> {
    let mut is_default = true;
    let mut values = Vec::new();
    for line in text.lines().map(str::trim) {
        if let Some(section) = line.strip_prefix('[') {
            is_default = section.trim_end_matches(']').trim() == "default";
        } else if is_default
            && !line.starts_with(['#', ';'])
            && let Some((key, value)) = line.split_once('=')
        {
            values.push((key.trim(), value.trim()));
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(text: &str) -> Result<AwsSigningCredentials, ArchiveError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        AwsSigningCredentials::load_file(file.path())
    }

    #[test]
    fn the_default_section_is_read() {
        let credentials = load(
            "# mine\n[other]\naws_access_key_id = X\n[default]\naws_access_key_id=AK\n\
             aws_secret_access_key = s=1\n[last]\naws_secret_access_key = Y\n",
        )
        .unwrap();
        assert_eq!(credentials.access_key_id, "AK");
        assert_eq!(credentials.secret_access_key, "s=1");
        assert_eq!(credentials.session_token, None);
    }

    #[test]
    fn half_a_key_is_refused_and_no_value_is_shown() {
        let error = load("[default]\naws_secret_access_key = hunter2\n").unwrap_err();
        assert!(matches!(error, ArchiveError::Refused { .. }), "{error:?}");
        assert!(!format!("{error:?} {error}").contains("hunter2"));
        let whole = load("aws_access_key_id=AKID\naws_secret_access_key=hunter2").unwrap();
        let text = format!("{whole:?}");
        assert!(
            !text.contains("hunter2") && !text.contains("AKID"),
            "{text}"
        );
    }
}
