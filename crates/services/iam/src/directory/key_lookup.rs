//! Resolves an access key id to its secret and permissions. Every signed request does this, so parsed policies are cached until
//! IAM changes.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_base::{AccountId, Revision, UnixMillis};
use quorate_control::{Catalog, CatalogError, DecodedTableCache};
use quorate_policy::CallerPermissions;
use quorate_wire::sigv4::SecretAccessKey;

use crate::account_snapshot::AccountSnapshot;
use crate::error::{IamError, Result};
use crate::model::{AdminAccessKeyRecord, EntityKind, EntityRecord, IamEntity};
use crate::session_token::SessionTokenClaims;

const CACHED_MAX: usize = 1_024;

/// An access key with its secret and permissions.
pub struct ResolvedAccessKey {
    /// The access key id.
    pub id: String,
    /// The secret that requests are signed with.
    pub secret: SecretAccessKey,
    /// The account that owns the key.
    pub account: AccountId,
    /// The number of times that this access key, or the key that issued it, was deactivated. A web console session ends when this
    /// changes.
    pub deactivations: u64,
    pub(crate) permissions: CallerPermissions,
    pub(crate) session: Option<SessionTokenClaims>,
}

impl ResolvedAccessKey {
    /// An administrator's key that nobody has stored, for test mode.
    #[must_use]
    pub fn unchecked(id: &str, account: &AccountId) -> Arc<ResolvedAccessKey> {
        Arc::new(ResolvedAccessKey {
            id: id.to_owned(),
            secret: SecretAccessKey::new(""),
            deactivations: 0,
            account: account.clone(),
            permissions: CallerPermissions::root(account.as_str()),
            session: None,
        })
    }
}

/// The store of IAM entities in the regions' catalogs. It looks up access keys in their local views, and commits changes of
/// entities to them.
pub struct IamDirectory {
    pub(super) catalogs: Vec<Catalog>,
    state: Mutex<DirectoryState>,
}

#[derive(Default)]
struct RegionEntityCache {
    revision: Revision,
    entries: DecodedTableCache<EntityRecord>,
    administrators: DecodedTableCache<AdminAccessKeyRecord>,
}

#[derive(Default)]
pub(super) struct DirectoryState {
    regions: Vec<RegionEntityCache>,
    /// The newest version of each IAM entity, across all regions' catalogs.
    pub(super) newest: BTreeMap<String, EntityRecord>,
    pub(super) account: Arc<AccountSnapshot>,
    /// The cache of resolved keys, by session token or else by access key id.
    cached: HashMap<String, Arc<ResolvedAccessKey>>,
}

impl IamDirectory {
    /// Creates the lookup of access keys and IAM entities over these regions' catalogs. Changes go to the first catalog that
    /// answers.
    #[must_use]
    pub fn new(catalogs: Vec<Catalog>) -> IamDirectory {
        let regions = catalogs
            .iter()
            .map(|_| RegionEntityCache::default())
            .collect();
        IamDirectory {
            catalogs,
            state: Mutex::new(DirectoryState {
                regions,
                ..DirectoryState::default()
            }),
        }
    }

    pub(super) fn state(&self) -> Result<MutexGuard<'_, DirectoryState>, CatalogError> {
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
    pub(crate) fn account(&self) -> Result<Arc<AccountSnapshot>> {
        Ok(self.state()?.account.clone())
    }

    /// The key with this id and session token.
    ///
    /// # Errors
    /// The key is unknown, inactive or expired.
    pub fn find(&self, id: &str, token: Option<&str>) -> Result<Arc<ResolvedAccessKey>> {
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
    pub(crate) fn signing_secret(&self, session: &SessionTokenClaims) -> Result<Option<String>> {
        Ok(self.state()?.signing_secret(session).map(str::to_owned))
    }
}

impl DirectoryState {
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
        self.account = Arc::new(AccountSnapshot {
            entities: entities.collect(),
        });
    }

    fn administrator(&self, id: &str) -> Option<&AdminAccessKeyRecord> {
        self.regions
            .iter()
            .find_map(|region| Some(&region.administrators.get(id)?.record))
    }

    fn user(&self, key: &str) -> Option<&IamEntity> {
        self.account
            .holder_of(key)
            .filter(|user| user.keys[key].is_active)
    }

    fn deactivations(&self, key: &str) -> u64 {
        self.user(key)
            .map_or(0, |user| user.keys[key].deactivations)
    }

    fn lasting(&self, id: &str) -> Option<ResolvedAccessKey> {
        let (secret, permissions) = match self.administrator(id) {
            Some(record) => (
                &record.secret,
                CallerPermissions::root(record.account.as_str()),
            ),
            None => self
                .user(id)
                .map(|user| (&user.keys[id].secret, self.account.permissions_of(user)))?,
        };
        Some(ResolvedAccessKey {
            id: id.to_owned(),
            secret: SecretAccessKey::new(secret.clone()),
            deactivations: self.deactivations(id),
            account: permissions.account.parse().ok()?,
            permissions,
            session: None,
        })
    }

    fn issuer(&self, session: &SessionTokenClaims) -> Option<&IamEntity> {
        match session.name {
            Some(_) => self.account.get(EntityKind::Role, &session.issuer).ok(),
            None => self.user(&session.issuer),
        }
    }

    fn signing_secret(&self, session: &SessionTokenClaims) -> Option<&str> {
        match self.issuer(session) {
            Some(entity) => Some(&entity.session_secret),
            None => Some(&self.administrator(&session.issuer)?.secret),
        }
    }

    fn temporary(&self, id: &str, token: &str) -> Option<ResolvedAccessKey> {
        let (session, secret) = SessionTokenClaims::open(token, |session| {
            self.signing_secret(session).filter(|_| session.key == id)
        })?;
        let permissions = match self.issuer(&session) {
            Some(entity) => session.permissions(&self.account, entity),
            None => CallerPermissions::root(self.administrator(&session.issuer)?.account.as_str()),
        };
        Some(ResolvedAccessKey {
            id: id.to_owned(),
            secret: SecretAccessKey::new(secret),
            deactivations: self.deactivations(&session.issuer),
            account: permissions.account.parse().ok()?,
            permissions,
            session: Some(session),
        })
    }
}
