//! The signed call by which `quorate console` gets a ticket.

use bytes::Bytes;
use http::{Response, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::json;

use quorate_wire::call_permissions::{
    AuditCategory, AuditedOperation, RequiredContextLevel, RequiredPermission,
    RequiredPermissionsFuture,
};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::service::{ApiResponseFuture, AuthenticatedApiCall, AwsService};
use quorate_wire::sigv4::session_token;

use crate::console::{Console, VIEW, json_answer};
use crate::sessions::TICKET_TTL;

/// The service that the call is signed for.
pub const SIGNING_NAME: &str = "quorate-console";

/// The response to a request for a console ticket.
#[derive(Serialize, Deserialize)]
pub struct LoginTicket {
    /// The secret with which a browser opens one console session.
    pub ticket: String,
    /// The ticket's lifetime in seconds.
    pub valid_s: u64,
}

impl AwsService for Console {
    fn signing_name(&self) -> &'static str {
        SIGNING_NAME
    }

    fn operation(&self, _: &AuthenticatedApiCall) -> Option<AuditedOperation> {
        Some(AuditedOperation::new(
            "ConsoleLogin",
            AuditCategory::DataRead,
        ))
    }

    fn needs<'a>(
        &'a self,
        _: &'a AuthenticatedApiCall,
        _: RequiredContextLevel,
    ) -> RequiredPermissionsFuture<'a> {
        Box::pin(async {
            Ok(vec![RequiredPermission::new(
                format!("quorate:{VIEW}"),
                "*",
            )])
        })
    }

    fn call(&self, call: AuthenticatedApiCall) -> ApiResponseFuture<'_> {
        let ticket = LoginTicket {
            ticket: self
                .issue_ticket((call.access_key, session_token(&call.target, &call.headers))),
            valid_s: TICKET_TTL.as_secs(),
        };
        Box::pin(std::future::ready(json_answer(StatusCode::OK, &ticket)))
    }

    fn refuse(&self, _: &str, error: &ApiRequestRejection) -> Response<Bytes> {
        let body = json!({"__type": error.code, "message": error.message});
        json_answer(error.status, &body)
    }
}
