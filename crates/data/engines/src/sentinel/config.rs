//! A Sentinel's configuration and accounts.

use std::net::SocketAddr;

use sha2::{Digest, Sha256};

use super::CLIENT_ACCOUNT;
use crate::error::EngineError;
use crate::redis::{AGENT_ACCOUNT, RedisPaths, RedisTlsMode, SENTINEL_ACCOUNT, quoted, tls_lines};

/// The ACL rules for applications that query a Sentinel: the commands that Redis's documentation lists for them, and `INFO`. None
/// of them changes anything.
const CLIENT_PERMISSIONS: &str = "allchannels -@all +auth +client|getname +client|id +client|setname +command \
    +hello +info +ping +role +subscribe +psubscribe +unsubscribe +punsubscribe +sentinel|get-master-addr-by-name \
    +sentinel|master +sentinel|masters +sentinel|myid +sentinel|replicas +sentinel|sentinels +sentinel|slaves";

/// A Sentinel's startup settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SentinelConfig {
    /// The text from which the Sentinel's id is derived. It survives the loss of the Sentinel's folder, so that other Sentinels
    /// still recognize this one.
    pub identity: String,
    /// The address on which the Sentinel listens.
    pub listen: SocketAddr,
    /// Whether the Sentinel uses TLS with clients, servers and other Sentinels.
    pub tls: RedisTlsMode,
    /// The password with which Quorate's nodes and other Sentinels log in. All Sentinels of a region share it.
    pub inner_password: String,
    /// The password of clients.
    pub client_password: String,
    /// The failover epoch with which the Sentinel starts. It is at least as high as any epoch in which this Sentinel has voted.
    pub epoch: u64,
}

impl SentinelConfig {
    /// Renders the Sentinel's configuration file.
    ///
    /// # Errors
    /// [`EngineError::Parameter`] when a value cannot be written to the file.
    pub fn render(&self, paths: &RedisPaths) -> Result<String, EngineError> {
        let mut file = String::new();
        let mut line = |name: &str, words: &[&str]| -> Result<(), EngineError> {
            file.push_str(name);
            for word in words {
                file.push(' ');
                file.push_str(&quoted(name, word)?);
            }
            file.push('\n');
            Ok(())
        };
        line("daemonize", &["no"])?;
        line("logfile", &[""])?;
        line("protected-mode", &["no"])?;
        line("bind", &[&self.listen.ip().to_string()])?;
        let port = self.listen.port().to_string();
        match self.tls {
            RedisTlsMode::Off => line("port", &[&port])?,
            RedisTlsMode::Only => {
                line("port", &["0"])?;
                line("tls-port", &[&port])?;
                tls_lines(&paths.tls(), &mut line)?;
            }
        }
        line("unixsocket", &[&paths.socket().to_string_lossy()])?;
        line("unixsocketperm", &["700"])?;
        line("dir", &[&paths.data().to_string_lossy()])?;
        line("aclfile", &[&paths.acl().to_string_lossy()])?;
        line("sentinel", &["announce-ip", &self.listen.ip().to_string()])?;
        line("sentinel", &["announce-port", &port])?;
        line(
            "sentinel",
            &["myid", &sentinel_id(&self.identity, self.tls)],
        )?;
        line("sentinel", &["current-epoch", &self.epoch.to_string()])?;
        line("sentinel", &["sentinel-user", SENTINEL_ACCOUNT])?;
        line("sentinel", &["sentinel-pass", &self.inner_password])?;
        line("sentinel", &["deny-scripts-reconfig", "yes"])?;
        Ok(file)
    }

    /// Renders the Sentinel's ACL file.
    #[must_use]
    pub fn acl(&self) -> String {
        let inner = hex::encode(Sha256::digest(self.inner_password.as_bytes()));
        let client = hex::encode(Sha256::digest(self.client_password.as_bytes()));
        format!(
            "user default reset off\nuser {AGENT_ACCOUNT} reset on #{inner} allchannels +@all\n\
             user {SENTINEL_ACCOUNT} reset on #{inner} allchannels +@all\n\
             user {CLIENT_ACCOUNT} reset on #{client} {CLIENT_PERMISSIONS}\n"
        )
    }
}

/// The id under which other Sentinels know a Sentinel of this identity: 40 hexadecimal digits.
#[must_use]
pub fn sentinel_id(identity: &str, tls: RedisTlsMode) -> String {
    let kind = match tls {
        RedisTlsMode::Off => "plain",
        RedisTlsMode::Only => "tls",
    };
    let digest = Sha256::digest(format!("quorate sentinel {kind} {identity}"));
    hex::encode(&digest[..20])
}

/// The highest epoch in a Sentinel's configuration file.
pub(super) fn epoch_in(file: &str) -> u64 {
    let epochs = file.lines().filter_map(|line| {
        let mut words = line.split_whitespace().map(|word| word.trim_matches('"'));
        let about = (words.next()? == "sentinel").then(|| words.next())??;
        match about {
            "current-epoch" | "config-epoch" | "leader-epoch" => words.next_back()?.parse().ok(),
            _ => None,
        }
    });
    epochs.max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_epoch_is_found_in_what_sentinel_wrote() {
        let file = "port 5000\nsentinel myid abc\nsentinel monitor orders 127.0.1.1 20001 2\n\
            sentinel config-epoch orders 7\nsentinel leader-epoch orders 9\nsentinel current-epoch 8\n";
        assert_eq!(epoch_in(file), 9);
        assert_eq!(epoch_in("sentinel \"current-epoch\" \"4\"\n"), 4);
        assert_eq!(epoch_in("sentinel\n\0"), 0);
    }
}
