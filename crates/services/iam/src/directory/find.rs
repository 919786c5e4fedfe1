//! Resolves an access key id to its secret and permissions. Every signed request does this, so parsed policies are cached until
//! IAM changes.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_base::{AccountId, Revision, UnixMillis};
use quorate_control::{Catalog, CatalogError, Mirror};
use quorate_policy::Permissions;
use quorate_wire::sigv4::Secret;

use crate::account::Account;
use crate::error::{IamError, Result};
use crate::model::{AccessKeyRecord, Entity, Entry, Kind};
use crate::session::Session;

const CACHED_MAX: usize = 1_024;

/// An access key with its secret and permissions.
pub struct AccessKey {
    /// The access key id.
    pub id: String,
    /// The secret that requests are signed with.
    pub secret: Secret,
    /// The account that owns the key.
    pub account: AccountId,
    /// The number of times that this access key, or the key that issued it, was deactivated. A web console session ends when this
    /// changes.
    pub deactivations: u64,
    pub(crate) permissions: Permissions,
    pub(crate) session: Option<Session>,
}

impl AccessKey {
    /// An administrator's key that nobody has stored, for test mode.
    #[must_use]
    pub fn unchecked(id: &str, account: &AccountId) -> Arc<AccessKey> {
        Arc::new(AccessKey {
            id: id.to_owned(),
            secret: Secret::new(""),
            deactivations: 0,
            account: account.clone(),
            permissions: Permissions::root(account.as_str()),
            session: None,
        })
    }
}

/// The store of IAM entities in the regions' catalogs. It looks up access keys in their local views, and commits changes of
/// entities to them.
pub struct Directory {
    pub(super) catalogs: Vec<Catalog>,
    state: Mutex<State>,
}

#[derive(Default)]
struct Followed {
    revision: Revision,
    entries: Mirror<Entry>,
    administrators: Mirror<AccessKeyRecord>,
}

#[derive(Default)]
pub(super) struct State {
    regions: Vec<Followed>,
    /// The newest version of each IAM entity, across all regions' catalogs.
    pub(super) newest: BTreeMap<String, Entry>,
    pub(super) account: Arc<Account>,
    /// The cache of resolved keys, by session token or else by access key id.
    cached: HashMap<String, Arc<AccessKey>>,
}

impl Directory {
    /// Creates the lookup of access keys and IAM entities over these regions' catalogs. Changes go to the first catalog that
    /// answers.
    #[must_use]
    pub fn new(catalogs: Vec<Catalog>) -> Directory {
        let regions = catalogs.iter().map(|_| Followed::default()).collect();
        Directory {
            catalogs,
            state: Mutex::new(State {
                regions,
                ..State::default()
            }),
        }
    }

    pub(super) fn state(&self) -> Result<MutexGuard<'_, State>, CatalogError> {
        let mut state = self.state.lock().expect("no holder panics");
        for (at, catalog) in self.catalogs.iter().enumerate() {
            let view = catalog.view();
            let region = &mut state.regions[at];
            let revision = view.revision();
            if region.revision != revision {
                let changed = [
                    region.entries.refresh(view),
                    region.administrators.refresh(view),
                ];
                if changed != [Ok(false), Ok(false)] {
                    state.merge();
                }
                changed.into_iter().try_for_each(|read| read.map(drop))?;
                state.regions[at].revision = revision;
            }
        }
        Ok(state)
    }

    /// The account's IAM entities from the local catalog views, possibly slightly stale.
    pub(crate) fn account(&self) -> Result<Arc<Account>> {
        Ok(self.state()?.account.clone())
    }

    /// The key with this id and session token.
    ///
    /// # Errors
    /// The key is unknown, inactive or expired.
    pub fn find(&self, id: &str, token: Option<&str>) -> Result<Arc<AccessKey>> {
        let mut state = self.state()?;
        if state
            .regions
            .iter()
            .all(|it| it.revision == Revision::default())
        {
            // A client retries this, and not the refusal of its key.
            return Err(
                CatalogError::Unavailable(String::from("this host has not read it yet")).into(),
            );
        }
        let name = token.unwrap_or(id);
        let cached = state
            .cached
            .get(name)
            .filter(|key| key.id == id && key.session.is_some() == token.is_some());
        let key = match cached {
            Some(key) => key.clone(),
            None => {
                let key = Arc::new(match token {
                    Some(token) => state.temporary(id, token).ok_or(IamError::UnknownToken)?,
                    None => state.lasting(id).ok_or(IamError::UnknownKey)?,
                });
                if state.cached.len() >= CACHED_MAX {
                    state.cached.clear();
                }
                state.cached.insert(name.to_owned(), key.clone());
                key
            }
        };
        if key
            .session
            .as_ref()
            .is_some_and(|session| session.until <= UnixMillis::now())
        {
            return Err(IamError::Expired);
        }
        Ok(key)
    }

    /// The secret that signs an STS session's token; none if the role or key that issued it is unknown.
    pub(crate) fn signing_secret(&self, session: &Session) -> Result<Option<String>> {
        Ok(self.state()?.signing_secret(session).map(str::to_owned))
    }
}

impl State {
    fn merge(&mut self) {
        self.cached.clear();
        self.newest.clear();
        for stored in self.regions.iter().flat_map(|region| region.entries.iter()) {
            if self
                .newest
                .get(&stored.id)
                .is_none_or(|known| known.stamp < stored.record.stamp)
            {
                self.newest.insert(stored.id.clone(), stored.record.clone());
            }
        }
        let entities = self
            .newest
            .iter()
            .filter_map(|(id, entry)| Some((id.clone(), entry.entity.clone()?)));
        self.account = Arc::new(Account {
            entities: entities.collect(),
        });
    }

    fn administrator(&self, id: &str) -> Option<&AccessKeyRecord> {
        self.regions
            .iter()
            .find_map(|region| Some(&region.administrators.get(id)?.record))
    }

    fn user(&self, key: &str) -> Option<&Entity> {
        self.account
            .holder_of(key)
            .filter(|user| user.keys[key].is_active)
    }

    fn deactivations(&self, key: &str) -> u64 {
        self.user(key)
            .map_or(0, |user| user.keys[key].deactivations)
    }

    fn lasting(&self, id: &str) -> Option<AccessKey> {
        let (secret, permissions) = match self.administrator(id) {
            Some(record) => (&record.secret, Permissions::root(record.account.as_str())),
            None => self
                .user(id)
                .map(|user| (&user.keys[id].secret, self.account.permissions_of(user)))?,
        };
        Some(AccessKey {
            id: id.to_owned(),
            secret: Secret::new(secret.clone()),
            deactivations: self.deactivations(id),
            account: permissions.account.parse().ok()?,
            permissions,
            session: None,
        })
    }

    fn issuer(&self, session: &Session) -> Option<&Entity> {
        match session.name {
            Some(_) => self.account.get(Kind::Role, &session.issuer).ok(),
            None => self.user(&session.issuer),
        }
    }

    fn signing_secret(&self, session: &Session) -> Option<&str> {
        match self.issuer(session) {
            Some(entity) => Some(&entity.session_secret),
            None => Some(&self.administrator(&session.issuer)?.secret),
        }
    }

    fn temporary(&self, id: &str, token: &str) -> Option<AccessKey> {
        let (session, secret) = Session::open(token, |session| {
            self.signing_secret(session).filter(|_| session.key == id)
        })?;
        let permissions = match self.issuer(&session) {
            Some(entity) => session.permissions(&self.account, entity),
            None => Permissions::root(self.administrator(&session.issuer)?.account.as_str()),
        };
        Some(AccessKey {
            id: id.to_owned(),
            secret: Secret::new(secret),
            deactivations: self.deactivations(&session.issuer),
            account: permissions.account.parse().ok()?,
            permissions,
            session: Some(session),
        })
    }
}
