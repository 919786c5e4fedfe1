//! How a user proves who it is: passwords, IAM tokens, or nothing.

use crate::api::engines::AvailableEngines;
use crate::api::{RequestContext, Result, invalid, refused, validation};
use crate::model::{TokenHash, User};

const PASSWORDS_MAX: usize = 2;

/// Gives a user the authentication that a request asks for. Returns false if the request specifies none.
pub(super) async fn apply(context: &RequestContext<'_>, id: &str, user: &mut User) -> Result<bool> {
    let Some(passwords) = read(context)? else {
        return Ok(false);
    };
    user.by_iam = context.params.text("AuthenticationMode.Type") == Some("iam");
    if user.by_iam {
        if user.name != id {
            return refused("User Id and User name must be same for authentication type: iam");
        }
        AvailableEngines::read(context).await?.check_fronts()?;
    }
    user.no_password = passwords.is_empty() && !user.by_iam;
    user.passwords = passwords;
    Ok(true)
}

/// The request's passwords for a user: an empty list for no password, and `None` if it does not specify any.
fn read(context: &RequestContext<'_>) -> Result<Option<Vec<TokenHash>>> {
    let params = &context.params;
    let direct = context.params.texts("Passwords", "member");
    let by_mode = context
        .params
        .texts("AuthenticationMode.Passwords", "member");
    let mode = params.text("AuthenticationMode.Type");
    if direct.is_some() && by_mode.is_some() {
        return refused(
            "Give passwords either in Passwords or in AuthenticationMode, not in both.",
        );
    }
    let passwords = direct.or(by_mode).unwrap_or_default();
    let none_needed = match mode {
        Some("password") => false,
        Some("no-password-required" | "iam") => true,
        Some(other) => {
            return invalid(format!(
                "Invalid value '{other}' for AuthenticationMode.Type. Valid values are: password, no-password-required, iam."
            ));
        }
        None => context.params.flag("NoPasswordRequired")?,
    };
    if none_needed {
        if !passwords.is_empty() {
            return refused("Passwords cannot be specified for a user that requires no password.");
        }
        return Ok(Some(Vec::new()));
    }
    if passwords.is_empty() {
        if mode.is_some() {
            return refused("Authentication by password needs at least one password.");
        }
        return Ok(None);
    }
    if passwords.len() > PASSWORDS_MAX {
        return refused("A user has at most two passwords.");
    }
    let hashes: Result<Vec<TokenHash>> = passwords
        .iter()
        .map(|password| validation::secret("Passwords", password))
        .collect();
    let hashes = hashes?;
    if hashes.len() == PASSWORDS_MAX && hashes[0] == hashes[1] {
        return refused("The two passwords of a user must differ.");
    }
    Ok(Some(hashes))
}
