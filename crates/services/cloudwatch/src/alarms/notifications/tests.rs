//! Tests that alarm actions are delivered as `docs/reference/cloudwatch.md` promises, and that alarm records stored by released
//! versions stay readable.

use std::sync::Mutex;

use quorate_base::BoxedFuture;
use quorate_control::Catalog;
use quorate_region::transport::RpcClient;
use quorate_region::{CertificateAuthority, InitialRegionLayout, ProcessTlsIdentity};

use super::*;
use crate::{AlarmNotifier, MetricHistoryClient};

/// A fake receiver that records each alarm action's ARN with its message. The message `fails` is never accepted.
#[derive(Default)]
struct FakeAlarmNotifier(Mutex<Vec<(String, String)>>);

impl AlarmNotifier for FakeAlarmNotifier {
    fn notify<'a>(
        &'a self,
        action: &'a str,
        message: &'a str,
    ) -> BoxedFuture<'a, Result<bool, String>> {
        self.0.lock().unwrap().push((action.into(), message.into()));
        Box::pin(async move { (message != "fails").then_some(true).ok_or_else(String::new) })
    }
}

/// Reads a record in the form that a released version stored, and checks that it is written back unchanged.
fn released<R: Record>(table: &str, stored: Value) -> R {
    let record = R::deserialize(&stored).unwrap();
    assert_eq!((R::TABLE, R::VERSION, json!(record)), (table, 1, stored));
    record
}

fn alarm(state: &str) -> Alarm {
    let settings = json!({
        "ActionsEnabled": true, "AlarmActions": ["page", "arn:aws:autoscaling:::scalingPolicy:a"], "OKActions": ["calm"],
        "InsufficientDataActions": ["ask"], "Dimensions": [{"Name": "Till", "Value": "1"}], "Statistic": "Sum",
    });
    let stored = json!({
        "settings": settings, "tags": {"team": "red"}, "configured_at": 1, "state": state, "reason": "why",
        "state_at": 2, "is_measured": true,
    });
    released("cloudwatch/alarm", stored)
}

fn notice(message: &str) -> PendingAlarmAction {
    released(
        "cloudwatch/notice",
        json!({"alarm": "busy", "action": "page", "message": message, "attempts": 0, "due_at": 1}),
    )
}

/// A test region without nodes, with one CloudWatch alarm named `busy` in the state `OK`.
async fn region() -> (CloudWatchRegion, Arc<FakeAlarmNotifier>) {
    let map = InitialRegionLayout {
        region: "us-east-1".parse().unwrap(),
        nodes: Vec::new(),
    };
    let authority = CertificateAuthority::create(&map.region).unwrap();
    let identity = ProcessTlsIdentity::for_gateway(&authority, &map, "gateway-1").unwrap();
    let caller = Arc::new(RpcClient::new(&identity).unwrap());
    let catalog = Catalog::in_memory();
    catalog
        .commit(Txn::new().put("busy", &alarm("OK")))
        .await
        .unwrap();
    let webhook = Arc::new(FakeAlarmNotifier::default());
    let region = CloudWatchRegion {
        name: map.region,
        account: Default::default(),
        catalog,
        history: MetricHistoryClient::new(Default::default(), Vec::new(), caller),
        notifier: webhook.clone(),
        rules: None,
    };
    (region, webhook)
}

#[test]
fn each_state_has_its_own_actions_unless_they_are_disabled() {
    for (state, action) in [
        ("ALARM", "page"),
        ("OK", "calm"),
        ("INSUFFICIENT_DATA", "ask"),
    ] {
        let mut alarm = alarm(state);
        assert_eq!(Vec::from_iter(actions(&alarm)), [action]);
        alarm.settings["ActionsEnabled"] = json!(false);
        assert_eq!(actions(&alarm).count(), 0);
    }
}

#[tokio::test]
async fn a_change_that_two_gateways_find_is_published_once() {
    let (region, webhook) = region().await;
    let read = || {
        region
            .catalog
            .view()
            .read::<Alarm>("busy")
            .unwrap()
            .unwrap()
    };
    let raise = async |seen: &StoredRecord<Alarm>| {
        change_state(&region, seen, AlarmState::Alarm, "high", true).await
    };
    let seen = read();
    raise(&seen).await.unwrap();
    assert!(raise(&seen).await.unwrap_err().is_conflict());
    raise(&read()).await.unwrap();
    deliver_due(&region).await.unwrap();
    assert!(
        region
            .catalog
            .view()
            .list::<PendingAlarmAction>()
            .unwrap()
            .is_empty()
    );
    let sent = webhook.0.lock().unwrap();
    assert_eq!((sent.len(), sent[0].0.as_str()), (1, "page"));
    let message: Value = serde_json::from_str(&sent[0].1).unwrap();
    for (name, value) in [
        ("AlarmName", "busy"),
        ("OldStateValue", "OK"),
        ("NewStateValue", "ALARM"),
        ("NewStateReason", "high"),
    ] {
        assert_eq!(message[name], value);
    }
    assert_eq!(
        message["Trigger"]["Dimensions"],
        json!([{"name": "Till", "value": "1"}])
    );
    assert_eq!(message["Trigger"]["Statistic"], "SUM");
    assert_eq!(message["Trigger"]["StatisticType"], "Statistic");
}

#[tokio::test]
async fn a_failing_notice_is_tried_seven_times_and_is_not_overtaken() {
    let (region, webhook) = region().await;
    let txn = Txn::new()
        .put("1", &notice("fails"))
        .put("2", &notice("later"));
    region.catalog.commit(txn).await.unwrap();
    for _ in 0..9 {
        let before = UnixMillis::now();
        deliver_due(&region).await.unwrap();
        if let Some(mut waiting) = region
            .catalog
            .read::<PendingAlarmAction>("1")
            .await
            .unwrap()
        {
            assert!(waiting.record.due_at.millis_since(before) >= 6_000);
            waiting.record.due_at = UnixMillis(0);
            region
                .catalog
                .commit(Txn::new().hold(&waiting))
                .await
                .unwrap();
        }
    }
    let sent = Vec::from_iter(webhook.0.lock().unwrap().iter().map(|it| it.1.clone()));
    assert_eq!(sent, [vec!["fails"; 7], vec!["later"]].concat());
}

#[tokio::test]
async fn a_released_history_takes_new_items_and_keeps_the_last_fifty() {
    let item = json!({"at": 1, "kind": "StateUpdate", "summary": "old", "data": "{}"});
    let full: AlarmHistory = released("cloudwatch/history", json!(vec![item; 50]));
    let catalog = Catalog::in_memory();
    catalog.commit(Txn::new().put("busy", &full)).await.unwrap();
    let txn = AlarmHistory::add(catalog.view(), "busy", "Action", "new".into(), &json!({}));
    catalog.commit(txn.unwrap()).await.unwrap();
    let stored = catalog.read::<AlarmHistory>("busy").await.unwrap();
    let items = stored.unwrap().record.0;
    assert_eq!((items.len(), items[0].summary.as_str()), (50, "new"));
}
