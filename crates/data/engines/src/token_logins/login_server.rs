//! The LDAP server that verifies IAM login tokens: accepts connections, reads binds, and passes each to the authorization callback.

use std::fmt;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

use super::ldap_bind::{LdapBindReplyCode, LdapRequest, answer, message_bytes, read};
use super::peer_uid::user_of;
use super::{BEFORE_MEMBER, BEFORE_USER};
use crate::confine::user_ids;
use crate::os_account::EngineOsAccount;

/// Timeout for a client's entire connection. Engines send one request and disconnect.
const CLIENT_WAIT: Duration = Duration::from_secs(10);
/// Maximum size of a login request. IAM tokens stay below 2,000 bytes, even with the longest session token.
const QUESTION_BYTES_MAX: usize = 1 << 16;
/// Maximum concurrent clients; others wait.
const CLIENTS_MAX: usize = 64;
/// Backoff after a failed accept, as when file descriptors run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// An engine's request to check whether `user` may log in to the database server `member` with the IAM `token`.
#[derive(Clone, Copy)]
pub struct TokenLoginRequest<'a> {
    /// The name of the database server that asks, as written in its configuration.
    pub member: &'a str,
    /// The user's name, as the client gave it.
    pub user: &'a str,
    /// The password that the client sent.
    pub token: &'a str,
}

impl fmt::Debug for TokenLoginRequest<'_> {
    /// Omits the token, which is a credential.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TokenLoginRequest({} at {})", self.user, self.member)
    }
}

/// The callback that authorizes a login. A refusal's reason goes to the engine's log.
pub type LoginAuthorizer = Arc<dyn Fn(TokenLoginRequest<'_>) -> Result<(), String> + Send + Sync>;

/// The loopback LDAP server at which a node's engines verify login tokens.
pub struct LdapLoginServer {
    listener: std::net::TcpListener,
    address: SocketAddr,
    account: u32,
}

impl LdapLoginServer {
    /// Binds a loopback port for the login server, which serves engines that run as `account`.
    ///
    /// # Errors
    /// Any OS error.
    pub fn open(account: &EngineOsAccount) -> io::Result<LdapLoginServer> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        Ok(LdapLoginServer {
            address: listener.local_addr()?,
            listener,
            account: account.uid(),
        })
    }

    /// The loopback port on which the LDAP server for IAM logins listens.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.address.port()
    }

    /// Serves login checks for as long as the future is polled. Can be called again.
    ///
    /// # Errors
    /// The OS error, when listening fails.
    pub async fn answer(&self, authorize: LoginAuthorizer) -> io::Result<()> {
        let listener = TcpListener::from_std(self.listener.try_clone()?)?;
        let places = Arc::new(Semaphore::new(CLIENTS_MAX));
        loop {
            let place = places.clone().acquire_owned().await;
            let place = place.expect("nobody closes the semaphore");
            let (client, from) = match listener.accept().await {
                Ok(taken) => taken,
                Err(error) => {
                    tracing::warn!(%error, "an engine's connection for token checks could not be accepted");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let authorize = authorize.clone();
            let own = self.address;
            let account = self.account;
            tokio::spawn(async move {
                let user = user_of(from, own);
                if user.is_some_and(|user| {
                    user == account || user == 0 || user_ids::IDS.contains(&user)
                }) {
                    // Errors are ignored: a client that disconnects early needs no response.
                    let _ = tokio::time::timeout(CLIENT_WAIT, serve(client, &authorize)).await;
                } else {
                    tracing::warn!(
                        ?user,
                        "a process that is not an engine asked to verify a token"
                    );
                }
                drop(place);
            });
        }
    }
}

async fn serve(mut client: TcpStream, authorize: &LoginAuthorizer) -> io::Result<()> {
    let wrong = |()| io::Error::from(io::ErrorKind::InvalidData);
    let mut received = Vec::new();
    loop {
        let whole = message_bytes(&received).map_err(wrong)?;
        if whole.is_some_and(|bytes| bytes > QUESTION_BYTES_MAX) {
            return Err(wrong(()));
        }
        let Some(bytes) = whole.filter(|bytes| received.len() >= *bytes) else {
            if client.read_buf(&mut received).await? == 0 {
                return Ok(());
            }
            continue;
        };
        let LdapRequest::Bind { id, name, password } = read(&received[..bytes]).map_err(wrong)?
        else {
            return Ok(());
        };
        let said = match authorized(authorize, name, password) {
            Ok(()) => answer(id, LdapBindReplyCode::Success, ""),
            Err(why) => answer(id, LdapBindReplyCode::InvalidCredentials, &why),
        };
        client.write_all(&said).await?;
        received.drain(..bytes);
    }
}

fn authorized(authorize: &LoginAuthorizer, name: &[u8], password: &[u8]) -> Result<(), String> {
    let text =
        |bytes| std::str::from_utf8(bytes).map_err(|_| String::from("It is not valid text."));
    let name = text(name)?;
    let token = text(password)?;
    // Split at the last separator: the engine appends the member's name last, so a crafted user name cannot spoof it.
    let requested = name
        .strip_prefix(BEFORE_USER)
        .and_then(|name| name.rsplit_once(BEFORE_MEMBER));
    let (user, member) = requested.ok_or("The request names no user.")?;
    authorize(TokenLoginRequest {
        member,
        user,
        token,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Encodes a short LDAP bind request as a client sends it, with one-byte BER lengths.
    fn bind(name: &str, password: &str) -> Vec<u8> {
        let part = |tag: u8, content: &[u8]| {
            let length = u8::try_from(content.len()).unwrap();
            [&[tag, length], content].concat()
        };
        let request = [
            part(2, &[3]),
            part(4, name.as_bytes()),
            part(0x80, password.as_bytes()),
        ];
        part(
            0x30,
            &[part(2, &[1]), part(0x60, &request.concat())].concat(),
        )
    }

    async fn ask(port: u16, question: &[u8]) -> Vec<u8> {
        let mut client = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        client.write_all(question).await.unwrap();
        client.shutdown().await.unwrap();
        let mut answer = Vec::new();
        client.read_to_end(&mut answer).await.unwrap();
        answer
    }

    #[tokio::test]
    async fn a_request_reaches_the_authorizer_with_its_member_and_no_other() {
        let account = EngineOsAccount::resolve(None).unwrap();
        let login_server = LdapLoginServer::open(&account).unwrap();
        let port = login_server.port();
        let authorize: LoginAuthorizer = Arc::new(|requested| {
            let known =
                (requested.member, requested.user, requested.token) == ("db-A", "x,ou=db-B", "yes");
            known.then_some(()).ok_or_else(|| format!("{requested:?}"))
        });
        let answering = tokio::spawn(async move { login_server.answer(authorize).await });
        let good = ask(port, &bind("uid=x,ou=db-B,ou=db-A", "yes")).await;
        assert_eq!(good[9], 0, "{good:?}");
        let bad = ask(port, &bind("uid=x,ou=db-A", "a-secret")).await;
        assert_eq!(bad[9], 49, "{bad:?}");
        let why = String::from_utf8_lossy(&bad);
        assert!(why.contains("x at db-A") && !why.contains("a-secret"));
        assert_eq!(ask(port, &bind("cn=x", "yes")).await[9], 49);
        assert_eq!(ask(port, b"GET / HTTP/1.1\r\n\r\n").await, b"");
        answering.abort();
    }
}
