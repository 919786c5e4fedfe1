//! `DescribeCertificates`: the region has one certificate authority.

use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use crate::filter::DescribeFilters;
use crate::{HandlerResult, RdsError, RequestContext};

/// The reported expiry date of the region's CA. The certificate itself determines its real validity.
pub(crate) const VALID_TILL: &str = "2061-01-01T00:00:00.000Z";

/// `DescribeCertificates`.
pub(crate) fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let page = MarkerPageRequest::read(&context.params)?;
    DescribeFilters::read(&context.params, &[])?;
    let own = &context.region.ca_identifier;
    if let Some(requested) = context.params.text("CertificateIdentifier")
        && requested != own
    {
        return Err(RdsError::CertificateNotFound(requested.to_owned()));
    }
    let page = page.cut(vec![own], |name| (*name).clone());
    Ok(page.into_result("Certificates", |name| {
        XmlElement::new("Certificate")
            .field("CertificateIdentifier", name)
            .field("CertificateType", "CA")
            .field("CertificateArn", context.arn("cert", name))
            .field("CustomerOverride", false)
            .field("ValidTill", VALID_TILL)
    }))
}
