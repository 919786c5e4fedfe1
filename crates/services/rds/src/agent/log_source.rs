//! An engine's log as the archiver asks for it, whichever engine it is.

use quorate_engines::mysql::BinlogPlace;
use quorate_engines::{EngineError, Logged};

use crate::agent::server::Server;
use crate::model::LogPlace;

/// The log of an engine that leads.
#[derive(Clone)]
pub(super) struct LogSource {
    server: Server,
    /// The name of the copy that the engine runs on.
    copy: String,
}

impl LogSource {
    pub(super) fn new(server: Server, copy: String) -> LogSource {
        LogSource { server, copy }
    }

    /// A text that is another one once any transaction has ended since.
    pub(super) async fn ended(&self) -> Result<String, EngineError> {
        match &self.server {
            Server::Postgres(server) => server.ended_transactions().await,
            Server::Mysql(_) => Ok(self.mark().await?.1),
        }
    }

    /// A place with all before it on disk, the last of which is a transaction that ends now; and what `ended` says as long as
    /// nothing ends beyond it.
    pub(super) async fn mark(&self) -> Result<(LogPlace, String), EngineError> {
        Ok(match &self.server {
            Server::Postgres(server) => {
                let (place, ended) = server.mark_log().await?;
                (LogPlace::Postgres(place), ended)
            }
            Server::Mysql(server) => {
                let end = server.log_end(&self.copy).await?;
                let ended = format!("{} {}", end.file, end.position);
                (LogPlace::Mariadb(end), ended)
            }
        })
    }

    /// The place from which files go on that need nothing of those before: MariaDB's cannot be read without their beginning.
    pub(super) fn anew(place: LogPlace) -> LogPlace {
        match place {
            LogPlace::Mariadb(place) => LogPlace::Mariadb(BinlogPlace {
                position: 0,
                ..place
            }),
            place @ LogPlace::Postgres(_) => place,
        }
    }

    /// What follows `after`, up to `end`: some `bytes_max` of it.
    pub(super) async fn since(
        &self,
        after: &LogPlace,
        end: &LogPlace,
        bytes_max: u64,
    ) -> Result<Logged<LogPlace>, EngineError> {
        match (&self.server, after, end) {
            (Server::Postgres(server), LogPlace::Postgres(after), LogPlace::Postgres(end)) => {
                let logged = server.logged(*after, *end, bytes_max).await?;
                Ok(logged.ending(LogPlace::Postgres))
            }
            (Server::Mysql(server), LogPlace::Mariadb(after), LogPlace::Mariadb(end)) => {
                let logged = server.logged(after, end, bytes_max).await?;
                Ok(logged.ending(LogPlace::Mariadb))
            }
            _ => Err(EngineError::Unexpected {
                doing: String::from("look for the log"),
                answer: String::from("the archived log belongs to another engine"),
            }),
        }
    }

    /// Lets the engine remove what is archived.
    pub(super) async fn release(&self, archived: &LogPlace) -> Result<(), EngineError> {
        match (&self.server, archived) {
            (Server::Postgres(server), LogPlace::Postgres(place)) => {
                server.release_log(place.position).await
            }
            // The member's agent tells it how long to keep its log.
            _ => Ok(()),
        }
    }

    /// How much an engine keeps for an archive that has the log up to `archived`.
    pub(super) fn bytes_between(
        &self,
        archived: &LogPlace,
        end: &LogPlace,
    ) -> Result<u64, EngineError> {
        match (&self.server, archived, end) {
            (_, LogPlace::Postgres(archived), LogPlace::Postgres(end)) => {
                Ok(end.position.bytes_since(archived.position))
            }
            (Server::Mysql(server), LogPlace::Mariadb(archived), _) => {
                server.held_back_bytes(archived)
            }
            _ => Ok(0),
        }
    }
}
