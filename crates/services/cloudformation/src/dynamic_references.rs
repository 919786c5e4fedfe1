//! Dynamic references and generated secrets. Those in passwords are resolved just before each API call, so no catalog record holds
//! their values.

use quorate_sdk::RegionApiClient;
use quorate_templates::json_values::{children_mut, is_true, text};
use rand::seq::{IndexedRandom, SliceRandom};
use serde_json::{Map, Value, json};

use crate::stack_stop_reason::{Result, failed};

/// The most dynamic references in one resource. AWS has this limit for a whole template.
const REFERENCES_MAX: usize = 60;

pub(crate) fn has_reference(value: &Value) -> bool {
    value.to_string().contains("{{resolve:")
}

pub(crate) fn has_secret_reference(value: &Value) -> bool {
    let whole = value.to_string();
    whole.contains("{{resolve:secretsmanager:") || whole.contains("{{resolve:ssm-secure:")
}

/// The value with each `{{resolve:…}}` replaced.
pub(crate) async fn resolve(client: &RegionApiClient, value: &Value) -> Result<Value> {
    if value.to_string().matches("{{resolve:").count() > REFERENCES_MAX {
        return Err(failed(format!(
            "A resource has at most {REFERENCES_MAX} dynamic references."
        )));
    }
    let mut resolved = value.clone();
    let mut waiting = vec![&mut resolved];
    while let Some(value) = waiting.pop() {
        let Value::String(whole) = value else {
            waiting.extend(children_mut(value));
            continue;
        };
        let mut done = String::new();
        let mut rest = whole.as_str();
        while let Some((before, after)) = rest.split_once("{{resolve:")
            && let Some((reference, after)) = after.split_once("}}")
        {
            done += before;
            done += &match reference.split_once(':') {
                Some(("secretsmanager", secret)) => secret_value(client, secret).await?,
                Some(("ssm" | "ssm-secure", name)) => ssm_value(client, name, true).await?,
                _ => {
                    return Err(failed(format!(
                        "The dynamic reference {reference} is malformed."
                    )));
                }
            };
            rest = after;
        }
        *whole = done + rest;
    }
    Ok(resolved)
}

pub(crate) async fn ssm_value(
    client: &RegionApiClient,
    name: &str,
    decrypts: bool,
) -> Result<String> {
    Ok(text(
        &client
            .call(
                "ssm",
                "GetParameter",
                &json!({ "Name": name, "WithDecryption": decrypts }),
            )
            .await?["Parameter"]["Value"],
    ))
}

/// Resolves a reference of the form `SECRET:SecretString:KEY:STAGE:VERSION`. All parts but the first may be empty.
async fn secret_value(client: &RegionApiClient, reference: &str) -> Result<String> {
    let mut parts = reference.split(':');
    let id = Vec::from_iter(
        parts
            .by_ref()
            .take(if reference.starts_with("arn:") { 7 } else { 1 }),
    )
    .join(":");
    let key = parts.nth(1).filter(|key| !key.is_empty());
    let version = ["VersionStage", "VersionId"]
        .into_iter()
        .zip(parts)
        .filter(|(_, value)| !value.is_empty());
    let input = version.chain([("SecretId", id.as_str())]).collect();
    let secret = text(
        &client
            .call("secretsmanager", "GetSecretValue", &input)
            .await?["SecretString"],
    );
    let Some(key) = key else { return Ok(secret) };
    serde_json::from_str::<Value>(&secret)
        .ok()
        .and_then(|all| all.get(key).map(text))
        .ok_or_else(|| failed(format!("The secret {id} has no JSON key {key}.")))
}

/// Generates a secret's value according to the `GenerateSecretString` property of its CloudFormation resource.
pub(crate) fn generate_secret(rules: &Value) -> Result<String> {
    let excluded = text(&rules["ExcludeCharacters"]);
    let class = |flag: &str, has: fn(&char) -> bool| {
        Vec::from_iter(
            ('!'..='~').filter(|c| has(c) && !excluded.contains(*c) && !is_true(&rules[flag])),
        )
    };
    let classes = [
        class("ExcludeLowercase", char::is_ascii_lowercase),
        class("ExcludeUppercase", char::is_ascii_uppercase),
        class("ExcludeNumbers", char::is_ascii_digit),
        class("ExcludePunctuation", char::is_ascii_punctuation),
    ];
    let mut alphabet = classes.concat();
    alphabet.extend(is_true(&rules["IncludeSpace"]).then_some(' '));
    let length = rules
        .get("PasswordLength")
        .map_or(Some(32), |length| text(length).parse().ok());
    let length = length
        .filter(|length| (1..=4_096).contains(length) && !alphabet.is_empty())
        .ok_or_else(|| {
            failed("GenerateSecretString needs a length from 1 to 4096, and some characters.")
        })?;
    let mut rng = rand::rng();
    let mut letters: Vec<char> = classes
        .iter()
        .chain(std::iter::repeat(&alphabet))
        .filter_map(|class| class.choose(&mut rng).copied())
        .take(length)
        .collect();
    letters.shuffle(&mut rng);
    let password = String::from_iter(letters);
    let Some(key) = rules.get("GenerateStringKey") else {
        return Ok(password);
    };
    let mut secret: Map<String, Value> =
        serde_json::from_str(&text(&rules["SecretStringTemplate"]))
            .map_err(|_| failed("SecretStringTemplate must be a JSON object."))?;
    secret.insert(text(key), password.into());
    Ok(Value::Object(secret).to_string())
}
