//! Tests of temporary sessions, and of regions that missed IAM changes.

use quorate_base::AccountId;
use quorate_control::Catalog;

use crate::session_token::SessionTokenClaims;
use crate::{AdminAccessKeyRecord, IamDirectory, IamError, IamUserAccessKey, LimitedKeyScope};

async fn reader(directory: &IamDirectory) -> IamUserAccessKey {
    let limits = LimitedKeyScope {
        is_read_only: true,
        ..LimitedKeyScope::default()
    };
    directory
        .change(|account| account.add_limited_key(&AccountId::default(), None, &limits))
        .await
        .unwrap()
}

#[tokio::test]
async fn a_session_ends_at_its_time_and_cannot_be_forged() {
    let directory = IamDirectory::new(vec![Catalog::in_memory()]);
    let key = reader(&directory).await;
    let live = SessionTokenClaims::begin(&key.id, 900);
    let over = SessionTokenClaims::begin(&key.id, 0);
    let secret = directory.signing_secret(&live).unwrap().unwrap();
    let refusal = |id: &str, token: &str| directory.find(id, Some(token)).err();
    assert_eq!(refusal(&live.key, &live.token(&secret)), None);
    assert_eq!(
        refusal(&over.key, &over.token(&secret)),
        Some(IamError::Expired)
    );
    assert_eq!(
        refusal(&over.key, &live.token(&secret)),
        Some(IamError::UnknownToken)
    );
    assert_eq!(
        refusal(&live.key, &live.token(&key.secret)),
        Some(IamError::UnknownToken)
    );
    assert_eq!(
        directory.find(&live.key, None).err(),
        Some(IamError::UnknownKey)
    );
}

#[tokio::test]
async fn a_region_that_missed_a_deletion_does_not_bring_the_key_back() {
    let home = Catalog::in_memory();
    let away = Catalog::in_memory();
    let both = IamDirectory::new(vec![away.clone(), home.clone()]);
    let key = reader(&both).await;
    let node = IamDirectory::new(vec![away]);
    assert!(
        IamDirectory::new(vec![home])
            .change(|account| Ok(account.remove_key(&key.id)))
            .await
            .unwrap()
    );
    assert!(node.find(&key.id, None).is_ok() && both.find(&key.id, None).is_err());
    both.copy().await;
    assert!(node.find(&key.id, None).is_err());
}

#[tokio::test]
async fn a_limited_key_is_not_where_an_older_release_looks() {
    let catalog = Catalog::in_memory();
    reader(&IamDirectory::new(vec![catalog.clone()])).await;
    assert!(
        catalog
            .list::<AdminAccessKeyRecord>()
            .await
            .unwrap()
            .is_empty()
    );
}
