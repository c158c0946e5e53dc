//! The error response of `ElectLeaders`.

use controller::elect_leaders_error;
use metadata::controller::{Error, Reason};
use wire::messages::ElectLeadersRequest;

#[test]
fn a_refusal_can_be_told_in_every_version() {
    let error = Error::standard(Reason::RequestTimedOut);
    for version in 0..=2 {
        let refused = elect_leaders_error(version, &ElectLeadersRequest::default(), &error);
        assert_eq!(refused.encode(&mut wire::Writer::new(), version), Ok(()));
    }
}
