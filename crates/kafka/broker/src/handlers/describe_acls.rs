//! DescribeAcls.

use wire::messages::{DescribeAclsRequest, DescribeAclsResponse};

use crate::request::Request;

pub(crate) async fn handle(request: Request, message: DescribeAclsRequest) -> DescribeAclsResponse {
    requests::acls::describe(&request, &request.image, &message)
}
