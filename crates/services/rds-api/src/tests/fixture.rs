//! The test fixture: a region with PostgreSQL in three zones, and helpers that parse its responses.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::{HeaderMap, Method};
use quick_xml::Reader;
use quick_xml::events::Event;
use quorate_base::NodeId;
use quorate_control::{BoxedFuture, Catalog, EndpointAddress, EndpointAllocator, Txn};
use quorate_engines::logs::LogFolder;
use quorate_rds::fixture::{host, make_available};
use quorate_rds::log_file_rpc::{
    LogFileClient, LogFileOwner, LogFileRequest, LogFileResponse, read_logs,
};
use quorate_rds::model::{
    Instance, ParameterApplyTiming, ParameterSpec, SupportedEngineParameters,
};
use quorate_wire::service::{AuthenticatedApiCall, AwsService};

use crate::{RdsRegion, rds_service};

pub(crate) const CREATE: &str = "Action=CreateDBInstance&Version=2014-10-31&DBInstanceClass=db.t3.micro&Engine=postgres\
     &MasterUsername=app&MasterUserPassword=secret99&AllocatedStorage=20&DBInstanceIdentifier=";

const ZONES: [&str; 3] = ["us-east-1a", "us-east-1b", "us-east-1c"];

/// Ports from a small range.
#[derive(Default)]
struct TestPortAllocator(Mutex<BTreeSet<EndpointAddress>>);

impl EndpointAllocator for TestPortAllocator {
    fn reserve(&self, wanted: EndpointAddress) -> Option<EndpointAddress> {
        let mut taken = self.0.lock().unwrap();
        std::iter::once(wanted)
            .chain((6000..6040).map(EndpointAddress::from))
            .find(|at| taken.insert(*at))
    }
}

/// Fake nodes, whose members' log files are in the folders `NODE/RESOURCE`.
pub(crate) struct FakeNodeLogs(pub(crate) tempfile::TempDir);

impl LogFileClient for FakeNodeLogs {
    fn ask<'a>(
        &'a self,
        node: &'a NodeId,
        question: LogFileRequest,
    ) -> BoxedFuture<'a, Result<LogFileResponse, String>> {
        let (LogFileOwner::Instance(id) | LogFileOwner::ClusterMember(id)) = &question.owner;
        let members = self.0.path().join(node.as_str());
        let logs = LogFolder::new(&members, id).unwrap();
        let answer = read_logs(&logs, node, question.piece.as_ref());
        Box::pin(async move { answer.map_err(|e| e.to_string()) })
    }
}

/// An XML element of a response.
#[derive(Debug, Default, Clone)]
pub(crate) struct XmlTestElement {
    pub(crate) name: String,
    pub(crate) text: String,
    pub(crate) children: Vec<XmlTestElement>,
}

impl XmlTestElement {
    pub(crate) fn parse(document: &[u8]) -> XmlTestElement {
        let mut reader = Reader::from_reader(document);
        let mut open = vec![XmlTestElement::default()];
        loop {
            match reader.read_event().unwrap() {
                Event::Start(tag) => open.push(XmlTestElement::named(tag.name().as_ref())),
                Event::Empty(tag) => {
                    let node = XmlTestElement::named(tag.name().as_ref());
                    open.last_mut().unwrap().children.push(node);
                }
                Event::Text(text) => open.last_mut().unwrap().text += &text,
                Event::GeneralRef(reference) => {
                    let name = &*reference;
                    let text = quick_xml::escape::unescape(&format!("&{name};"))
                        .unwrap()
                        .into_owned();
                    open.last_mut().unwrap().text += &text;
                }
                Event::End(_) => {
                    let node = open.pop().unwrap();
                    open.last_mut().unwrap().children.push(node);
                }
                Event::Eof => return open.pop().unwrap().children.pop().unwrap(),
                _ => {}
            }
        }
    }

    fn named(name: &str) -> XmlTestElement {
        XmlTestElement {
            name: name.to_owned(),
            ..XmlTestElement::default()
        }
    }

    /// Finds all XML elements that match a slash-separated `path` of names. The path may start at any depth below this element.
    pub(crate) fn all(&self, path: &str) -> Vec<&XmlTestElement> {
        let (first, rest) = path
            .split_once('/')
            .map_or((path, None), |(a, b)| (a, Some(b)));
        let mut found = Vec::new();
        for child in &self.children {
            if child.name == first {
                match rest {
                    Some(rest) => found.extend(child.all_here(rest)),
                    None => found.push(child),
                }
            }
            found.extend(child.all(path));
        }
        found
    }

    fn all_here(&self, path: &str) -> Vec<&XmlTestElement> {
        let (first, rest) = path
            .split_once('/')
            .map_or((path, None), |(a, b)| (a, Some(b)));
        let here = self.children.iter().filter(|child| child.name == first);
        match rest {
            Some(rest) => here.flat_map(|child| child.all_here(rest)).collect(),
            None => here.collect(),
        }
    }

    pub(crate) fn texts(&self, path: &str) -> Vec<&str> {
        self.all(path)
            .iter()
            .map(|node| node.text.as_str())
            .collect()
    }

    /// The text of the first XML element that matches `path`.
    pub(crate) fn text(&self, path: &str) -> Option<&str> {
        self.texts(path).first().copied()
    }
}

/// The test fixture: the RDS service, its in-memory catalog, and mock nodes.
pub(crate) struct ApiFixture {
    pub(crate) service: Arc<dyn AwsService>,
    pub(crate) catalog: Catalog,
    pub(crate) nodes: Arc<FakeNodeLogs>,
}

impl ApiFixture {
    /// A region whose hosts have these versions of PostgreSQL.
    pub(crate) async fn with_versions(versions: &[&str]) -> ApiFixture {
        let catalog = Catalog::in_memory();
        for zone in ZONES {
            let txn = Txn::new().insert(&format!("{zone}-1"), &host(versions));
            catalog.commit(txn).await.unwrap();
        }
        for version in versions {
            let txn = Txn::new().insert(&format!("postgres-{version}-described"), &parameters());
            catalog.commit(txn).await.unwrap();
        }
        ApiFixture::over(catalog)
    }

    /// Creates the test fixture on an existing catalog.
    pub(crate) fn over(catalog: Catalog) -> ApiFixture {
        let nodes = Arc::new(FakeNodeLogs(tempfile::tempdir().unwrap()));
        let region = RdsRegion {
            links: quorate_control::CrossRegionCaller::new(catalog.view().clone()),
            logs: nodes.clone(),
            name: "us-east-1".parse().unwrap(),
            zones: ZONES.iter().map(|zone| zone.parse().unwrap()).collect(),
            catalog: catalog.clone(),
            window_hour: quorate_base::DefaultBackupWindowHour::default(),
            endpoint_address: [127, 0, 0, 1].into(),
            endpoint_host: Default::default(),
            subnets: None,
            nearest_versions: false,
            ports: Arc::new(TestPortAllocator::default()),
            ca_identifier: "quorate-ca".into(),
        };
        ApiFixture {
            service: rds_service(vec![region]),
            catalog,
            nodes,
        }
    }

    pub(crate) async fn new() -> ApiFixture {
        ApiFixture::with_versions(&["15.17", "15.18", "16.9"]).await
    }

    /// Calls the RDS API in `region`, and returns the response's HTTP status and parsed XML.
    pub(crate) async fn call_in(&self, region: &str, body: &str) -> (u16, XmlTestElement) {
        let call = AuthenticatedApiCall {
            region: region.parse().unwrap(),
            account: quorate_base::AccountId::default(),
            access_key: "AKIATEST".into(),
            request_id: "request-1".into(),
            method: Method::POST,
            target: "/".into(),
            headers: HeaderMap::new(),
            body: Bytes::from(body.to_owned()),
            decoded: Default::default(),
        };
        let response = self.service.call(call).await;
        let status = response.status().as_u16();
        (status, XmlTestElement::parse(response.body()))
    }

    /// The answer to a call that succeeds.
    pub(crate) async fn ok(&self, body: &str) -> XmlTestElement {
        let (status, node) = self.call_in("us-east-1", body).await;
        assert_eq!(status, 200, "{body}: {node:?}");
        node
    }

    /// Makes an RDS call that must fail, and returns its HTTP status, error code and message.
    pub(crate) async fn refused(&self, body: &str) -> (u16, String, String) {
        let (status, node) = self.call_in("us-east-1", body).await;
        assert_ne!(status, 200, "{body}");
        let text = |path| node.text(path).unwrap().to_owned();
        (status, text("Error/Code"), text("Error/Message"))
    }

    pub(crate) async fn instance(&self, id: &str) -> Instance {
        self.catalog.read(id).await.unwrap().unwrap().record
    }

    /// Creates a DB instance, and updates its record as the controller would, so that it is available.
    pub(crate) async fn available(&self, id: &str, more: &str) {
        self.ok(&format!("{CREATE}{id}{more}")).await;
        self.settle(id).await;
    }

    pub(crate) async fn settle(&self, id: &str) {
        self.change(id, make_available).await;
    }

    pub(crate) async fn change(&self, id: &str, change: impl Fn(&mut Instance)) {
        let change = |instance: &mut Instance| {
            change(instance);
            true
        };
        self.catalog.update::<Instance>(id, change).await.unwrap();
    }
}

pub(crate) fn parameters() -> SupportedEngineParameters {
    let spec = |name: &str, context, data_type: &str, range: Option<(&str, &str)>| ParameterSpec {
        name: name.into(),
        context,
        data_type: data_type.into(),
        range: range.map(|(min, max)| (min.into(), max.into())),
        allowed: Vec::new(),
        default: String::new(),
        description: format!("About {name}."),
    };
    use ParameterApplyTiming::{Internal, Reload, Start};
    SupportedEngineParameters {
        parameters: vec![
            spec("block_size", Internal, "integer", None),
            spec("DateStyle", Reload, "string", None),
            spec("fsync", Reload, "bool", None),
            ParameterSpec {
                allowed: ["none", "ddl", "mod", "all"].map(String::from).into(),
                ..spec("log_statement", Reload, "enum", None)
            },
            spec("max_connections", Start, "integer", Some(("1", "262143"))),
            spec(
                "shared_buffers",
                Start,
                "integer",
                Some(("16", "1073741823")),
            ),
            spec("work_mem", Reload, "integer", Some(("64", "2147483647"))),
        ],
    }
}
