//! IAM database authentication: this node verifies login tokens for its engines.
//!
//! Engines ask their own node, however the connection reached them. The node's catalog view has all inputs: whether the instance
//! enables IAM authentication, its endpoints, and the access keys. So verification keeps working after a failover, and for as long
//! as the node serves.

mod token_endpoints;

use std::net::IpAddr;
use std::sync::Arc;

use quorate_control::{Catalog, gateway_names};
use quorate_engines::token_logins::{
    LdapLoginServer, LoginAuthorizer, LoginServerAddress, TokenLoginMode, TokenLoginRequest,
};
use quorate_engines::{EngineError, EngineOsAccount};
use quorate_postgres::PostgresInstall;
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::sigv4::login_token::{ExpectedLogin, LoginTokenChecker, RDS};

use crate::agent_context::NodeAgentContext;
use crate::iam_auth::token_endpoints::IamLoginEndpoints;

/// The first PostgreSQL version in which a role's creator automatically becomes a member of it.
const MAKERS_ARE_MEMBERS_SINCE: u32 = 16;

/// The service with which a node's engines verify IAM tokens, and its configuration.
pub struct IamTokenVerifier {
    login_server: LdapLoginServer,
    /// The IP address shared by the endpoints that have no address of their own.
    endpoint_address: IpAddr,
    /// Further names under which clients reach endpoints.
    endpoint_names: Vec<String>,
    check: LoginTokenChecker,
}

impl IamTokenVerifier {
    /// Opens the token verification port for engines that run as `account`.
    ///
    /// # Errors
    /// [`EngineError::Io`] when loopback has no port for it.
    pub fn open(
        account: &EngineOsAccount,
        endpoint_address: IpAddr,
        endpoint_names: Vec<String>,
        check: LoginTokenChecker,
    ) -> Result<IamTokenVerifier, EngineError> {
        let login_server = LdapLoginServer::open(account).map_err(EngineError::io(
            "listen for the engines' requests to verify tokens",
        ))?;
        Ok(IamTokenVerifier {
            login_server,
            endpoint_address,
            endpoint_names,
            check,
        })
    }
}

impl NodeAgentContext {
    /// The IAM token configuration for a PostgreSQL of this version. `member` is the server's resource id.
    #[must_use]
    pub fn token_logins(
        &self,
        engine_version: &str,
        master_user: &str,
        member: &str,
    ) -> TokenLoginMode {
        let host = self.postgres(engine_version).ok();
        let install = host.map(|host| host.install);
        let able = install.filter(PostgresInstall::asks_directories);
        let (Some(install), Some(login_server)) = (able, self.token_server(member)) else {
            return TokenLoginMode::Refused;
        };
        // In these versions a role's creator becomes a member of it, yet must keep its password login. Until the server is queried,
        // assume that only the master user creates roles.
        let is_member = install.version().major >= MAKERS_ARE_MEMBERS_SINCE;
        let password_users = is_member.then(|| master_user.to_owned());
        TokenLoginMode::Delegated {
            login_server,
            password_users: password_users.into_iter().collect(),
        }
    }

    /// The address at which the member with this resource id verifies IAM tokens; none if that service is unavailable.
    #[must_use]
    pub fn token_server(&self, member: &str) -> Option<LoginServerAddress> {
        let logins = self.logins.as_ref()?;
        Some(LoginServerAddress {
            port: logins.login_server.port(),
            member: member.to_owned(),
        })
    }

    /// Verifies IAM tokens for this node's engines. Runs until dropped.
    pub async fn answer_logins(self: Arc<Self>) {
        let Some(logins) = &self.logins else { return };
        let host = self.clone();
        let authorize: LoginAuthorizer = Arc::new(move |request| {
            let authorized = host.authorize(request);
            if let Err(why) = &authorized {
                tracing::info!(member = request.member, user = request.user, %why, "a token was refused");
            }
            authorized
        });
        if let Err(error) = logins.login_server.answer(authorize).await {
            tracing::error!(%error, "engines cannot verify tokens: IAM logins fail");
        }
    }

    fn authorize(&self, requested: TokenLoginRequest<'_>) -> Result<(), String> {
        let logins = self
            .logins
            .as_ref()
            .ok_or("This node cannot verify tokens.")?;
        let region = &self.config.owner.region;
        let ways = ways(&self.catalog, requested.member)?;
        let names = gateway_names(
            self.catalog.view(),
            &logins.endpoint_names,
            self.config.engine_ip,
        );
        let reported = ways.token_hosts(
            region,
            logins.endpoint_address,
            &names.map_err(|error| error.to_string())?,
        );
        let reported = reported.iter().map(|(host, port)| format!("{host}:{port}"));
        let expected = ExpectedLogin {
            audience: RDS,
            user: requested.user,
            region,
            authorities: &reported.collect::<Vec<_>>(),
        };
        (logins.check)(requested.token, &expected, &|account| {
            let id = &ways.resource_id;
            let user = requested.user;
            vec![
                RequiredPermission::new(
                    "rds-db:connect",
                    format!("arn:aws:rds-db:{region}:{account}:dbuser:{id}/{user}"),
                )
                .resource_tags(ways.tags.iter().map(|tag| (&tag.key, &tag.value))),
            ]
        })
    }
}

fn ways(catalog: &Catalog, member: &str) -> Result<IamLoginEndpoints, String> {
    let found = IamLoginEndpoints::to(catalog, member).map_err(|error| {
        tracing::error!(%error, "the catalog cannot be read");
        String::from("The catalog cannot be read.")
    })?;
    found.ok_or_else(|| String::from("IAM database authentication is off."))
}
