//! Turns a CloudFormation template's text into a validated stack definition: resolves its parameters, its files from S3, and its
//! transforms.

use http::{Request, Uri};
use quorate_sdk::RegionApiClient;
use quorate_templates::json_values::{children_mut, fields, items, merge, take, text};
use quorate_templates::transforms::{
    evaluate_early, has_untranslated, translate_simple_tables, unroll_loops,
};
use quorate_templates::{
    ExpressionInputs, TEMPLATE_BYTES_MAX, ValidatedTemplate, bind_parameters, parse,
};
use serde_json::Value;

use crate::dynamic_references::ssm_value;
use crate::model::{Stack, StackDefinition};
use crate::region_stacks::CloudFormationRegion;
use crate::sam_translator_process;
use crate::stack_stop_reason::{Result, StackError, failed};

const INCLUDES_MAX: usize = 100;

/// Reads an object from the forwarded S3. The URL only names bucket and key: its host is never called.
pub(crate) async fn fetch(client: &RegionApiClient, url: &str) -> Result<String> {
    let uri: Uri = url
        .parse()
        .map_err(|_| failed(format!("{url} is not a URL of S3.")))?;
    let host = uri.host().unwrap_or_default();
    let bucket = match uri.scheme_str() {
        Some("s3") => Some(host),
        _ => [".s3.", ".s3-", ".localhost"]
            .iter()
            .find_map(|mark| host.split_once(mark))
            .map(|(bucket, _)| bucket)
            .filter(|bucket| *bucket != "s3"),
    };
    let path = bucket
        .map(|bucket| format!("/{bucket}"))
        .unwrap_or_default()
        + uri.path();
    let version = uri
        .query()
        .unwrap_or_default()
        .split('&')
        .find(|pair| pair.starts_with("versionId="))
        .map(|pair| format!("?{pair}"));
    let mut client = client.clone();
    // Drop the client's host name: an S3 emulator would parse a part of it as the bucket.
    client.actor.host = None;
    let answer = client
        .send(
            "s3",
            Request::get(path + &version.unwrap_or_default()).body(String::new()),
        )
        .await;
    let body = answer
        .map_err(|error| failed(format!("S3 error for {}: {error}", uri.path())))?
        .into_body();
    String::from_utf8(body.into()).map_err(|_| failed("A template must be UTF-8."))
}

/// Completes a stack's definition, which so far has only its template body, given parameters and tags.
pub(crate) async fn prepare(
    region: &CloudFormationRegion,
    client: &RegionApiClient,
    stack: &Stack,
    mut definition: StackDefinition,
) -> Result<StackDefinition> {
    let document = parse(&definition.body)?;
    ValidatedTemplate::check_form(&document)?;
    definition.parameters = bind_parameters(&document, definition.parameters)?;
    for (name, _) in fields(&document["Parameters"])
        .filter(|(_, declared)| text(&declared["Type"]).starts_with("AWS::SSM::Parameter::Value"))
    {
        let value = match ssm_value(client, &definition.parameters[name], false).await {
            Err(StackError::Api(error))
                if region.skips_other_types
                    && (error.is_not_found() || !client.endpoints.forwards("ssm")) =>
            {
                String::from("skipped")
            }
            read => read.map_err(|error| failed(format!("Parameters/{name}: {error}")))?,
        };
        definition.resolved.insert(name.clone(), value);
    }
    let environment = region.environment(stack, &definition)?;
    definition.document = with_includes(client, &document, &environment).await?;
    for transform in items(&document["Transform"]).iter().map(text) {
        match transform.as_str() {
            "AWS::LanguageExtensions" => {
                definition.document = unroll_loops(&definition.document, &environment)?
            }
            "AWS::Serverless-2016-10-31" => translate_sam(region, &mut definition).await?,
            // Ignore this transform: it only adds a function to a RotationSchedule, which is another service's type.
            name if name.starts_with("AWS::SecretsManager-") => {}
            name => {
                return Err(failed(format!(
                    "Quorate does not offer the transform {name}."
                )));
            }
        }
    }
    region.template(stack, &definition)?;
    Ok(definition)
}

async fn translate_sam(
    region: &CloudFormationRegion,
    definition: &mut StackDefinition,
) -> Result<()> {
    if has_untranslated(&definition.document) {
        match sam_translator_process::translate(region, definition).await? {
            Some(translated) => definition.document = translated,
            None if region.skips_other_types => {}
            None => {
                return Err(failed(
                    "This template needs SAM's translator. Install aws-sam-translator beside the gateway (see the setting `sam_python`), or set `skip_other_types`.",
                ));
            }
        }
    }
    translate_simple_tables(&mut definition.document);
    Ok(())
}

async fn with_includes(
    client: &RegionApiClient,
    document: &Value,
    environment: &ExpressionInputs,
) -> Result<Value> {
    let mut whole = document.clone();
    let mut waiting = vec![&mut whole];
    let mut sizes = Vec::new();
    while let Some(value) = waiting.pop() {
        if value["Fn::Transform"]["Name"] == "AWS::Include" {
            let location = evaluate_early(
                document,
                environment,
                &take(value, "Fn::Transform")["Parameters"]["Location"],
            )?;
            let body = fetch(client, &text(&location)).await?;
            let included = parse(&body)?;
            if body.contains("AWS::Include") {
                return Err(failed("An included file cannot include another."));
            }
            sizes.push(included.to_string().len());
            if sizes.len() > INCLUDES_MAX || sizes.iter().sum::<usize>() > TEMPLATE_BYTES_MAX {
                return Err(failed("The included files are too many or too large."));
            }
            match included {
                included @ Value::Object(_) => merge(value, &included),
                included => *value = included,
            }
        }
        waiting.extend(children_mut(value));
    }
    ValidatedTemplate::check_form(&whole)?;
    Ok(whole)
}
