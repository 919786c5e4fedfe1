//! `DescribeDBLogFiles` and `DownloadDBLogFilePortion`: the node that runs the engine has the files.

use quorate_base::{NodeId, UnixMillis};
use quorate_control::StoredRecord;
use quorate_rds::clusters::model::{Cluster, MemberIdentifierIndex};
use quorate_rds::log_file_rpc::{
    LogFile, LogFileOwner, LogFilePortionRequest, LogFileReadMarker, LogFileReadStart,
    LogFileRequest, LogFileResponse,
};
use quorate_rds::model::Instance;
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use crate::filter::DescribeFilters;
use crate::instance::preloaded_records::id_of;
use crate::{HandlerResult, RdsError, RequestContext, Result};

/// `DescribeDBLogFiles`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let page = MarkerPageRequest::read(params)?;
    DescribeFilters::read(params, &[])?;
    let contains = params.text("FilenameContains").unwrap_or_default();
    let number = |name| -> Result<Option<u64>> {
        let requested = params.integer(name)?;
        Ok(requested.and_then(|requested| u64::try_from(requested).ok()))
    };
    let since = number("FileLastWritten")?.map(UnixMillis);
    let larger_than = number("FileSize")?;
    let mut files = match ask(context, None).await? {
        LogFileResponse::Files(files) => files,
        LogFileResponse::Piece { .. } | LogFileResponse::NoSuchFile => Vec::new(),
    };
    files.retain(|file| {
        file.name.contains(contains)
            && since.is_none_or(|since| file.written >= since)
            && larger_than.is_none_or(|bytes| file.bytes > bytes)
    });
    let page = page.cut(files, |file| file.name.clone());
    Ok(page.into_result("DescribeDBLogFiles", to_element))
}

fn to_element(file: LogFile) -> XmlElement {
    XmlElement::new("DescribeDBLogFilesDetails")
        .field("LogFileName", file.name)
        .field("LastWritten", file.written.0)
        .field("Size", file.bytes)
}

/// `DownloadDBLogFilePortion`.
pub(crate) async fn download(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = params.required("LogFileName")?;
    let piece = LogFilePortionRequest {
        file: name.to_owned(),
        at: params
            .text("Marker")
            .map_or(Ok(LogFileReadStart::Latest), read_marker)?,
        lines_max: params.integer("NumberOfLines")?.map(lines).transpose()?,
    };
    match ask(context, Some(piece)).await? {
        LogFileResponse::Piece { text, end, more } => Ok(vec![
            XmlElement::text("LogFileData", text),
            XmlElement::text("Marker", format!("{}:{}", end.log, end.at)),
            XmlElement::text("AdditionalDataPending", more),
        ]),
        LogFileResponse::Files(_) | LogFileResponse::NoSuchFile => {
            Err(RdsError::LogFileNotFound(name.to_owned()))
        }
    }
}

fn lines(requested: i64) -> Result<u32> {
    let lines = u32::try_from(requested).ok().filter(|lines| *lines > 0);
    lines.ok_or_else(|| {
        RdsError::InvalidValue(format!(
            "Invalid value {requested} for NumberOfLines. Must be a positive number."
        ))
    })
}

/// Parses the `Marker` of a log download: `0` for the beginning, else the log's id and an offset, as in `17:13387550`.
fn read_marker(text: &str) -> Result<LogFileReadStart> {
    if text == "0" {
        return Ok(LogFileReadStart::Beginning);
    }
    let mark = || {
        let (log, at) = text.split_once(':')?;
        Some(LogFileReadMarker {
            log: log.parse().ok()?,
            at: at.parse().ok()?,
        })
    };
    mark().map(LogFileReadStart::After).ok_or_else(|| {
        RdsError::InvalidValue(String::from(
            "The request has an invalid Marker. It must be 0 or the Marker of an earlier response.",
        ))
    })
}

/// Asks the node that has the logs. An instance that is on no node yet has none.
async fn ask(
    context: &RequestContext<'_>,
    piece: Option<LogFilePortionRequest>,
) -> Result<LogFileResponse> {
    let name = context.params.required("DBInstanceIdentifier")?;
    let id = id_of(context, name);
    let found = find(context, &id).await?;
    let (node, owner) = found.ok_or_else(|| RdsError::InstanceNotFound(name.to_owned()))?;
    let Some(node) = node else {
        return Ok(match piece {
            Some(_) => LogFileResponse::NoSuchFile,
            None => LogFileResponse::Files(Vec::new()),
        });
    };
    let question = LogFileRequest { owner, piece };
    let reply = context.region.logs.ask(&node, question).await;
    reply.map_err(|why| {
        RdsError::NodeOutOfReach(format!(
            "The log files of DB instance {id} cannot be fetched from node {node}: {why}"
        ))
    })
}

async fn find(
    context: &RequestContext<'_>,
    id: &str,
) -> Result<Option<(Option<NodeId>, LogFileOwner)>> {
    if let Some(found) = context.read::<Instance>(id).await? {
        let owner = LogFileOwner::Instance(found.record.resource_id);
        return Ok(Some((found.record.topology.primary, owner)));
    }
    let Some(known) = context.read::<MemberIdentifierIndex>(id).await? else {
        return Ok(None);
    };
    let instances: Vec<StoredRecord<Instance>> = context.list().await?;
    let is_owner = |i: &&StoredRecord<Instance>| i.record.resource_id == known.record.cluster;
    if let Some(StoredRecord { record, .. }) = instances.iter().find(is_owner) {
        let zone = record.cluster.as_ref().and_then(|form| form.zone_of(id));
        let mut nodes = record.topology.members.keys();
        let node = nodes.find(|node| zone == Some(&node.zone()));
        let owner = LogFileOwner::Instance(record.resource_id.clone());
        return Ok(Some((node.cloned(), owner)));
    }
    let clusters = context.list::<Cluster>().await?;
    let mut clusters = clusters.into_iter().map(|cluster| cluster.record);
    let cluster = clusters.find(|cluster| cluster.resource_id == known.record.cluster);
    let member = cluster.and_then(|mut cluster| cluster.members.remove(id));
    Ok(member.map(|member| (member.node, LogFileOwner::ClusterMember(member.resource_id))))
}
