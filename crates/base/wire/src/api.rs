//! The facts about each API, and the traits of its messages.

use std::fmt;

use crate::error::{DecodeError, EncodeError};
use crate::error_code::ErrorCode;
use crate::generated::api_key::ApiKey;
use crate::generated::request::Request;
use crate::generated::response::Response;
use crate::primitives::{Reader, Writer};

/// A row of the table of APIs (kafka-apis §1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApiSpec {
    pub name: &'static str,
    /// The lowest version. (For Produce, brokers advertise 0 instead: kafka-apis 21.)
    pub min_version: i16,
    pub max_version: i16,
    /// True if the highest version may still change. Then brokers advertise it only with
    /// `unstable.api.versions.enable`.
    pub latest_unstable: bool,
    /// The first version with compact lengths and tagged fields.
    pub flexible_from: Option<i16>,
    /// True if broker listeners serve the API.
    pub broker: bool,
    /// True if controller listeners serve the API.
    pub controller: bool,
    /// True if a broker forwards the request to the active controller.
    pub forwarded: bool,
}

impl ApiSpec {
    /// Returns the highest version that is advertised by default.
    pub const fn stable_max_version(&self) -> i16 {
        if self.latest_unstable { self.max_version - 1 } else { self.max_version }
    }

    /// Tells whether a version has compact lengths and tagged fields.
    pub const fn is_flexible(&self, version: i16) -> bool {
        match self.flexible_from {
            Some(from) => version >= from,
            None => false,
        }
    }
}

impl ApiKey {
    /// Returns the key as a number.
    pub const fn code(self) -> i16 {
        self as i16
    }

    pub const fn name(self) -> &'static str {
        self.spec().name
    }

    /// Returns the version of the header before a request (kafka-apis 2).
    pub const fn request_header_version(self, version: i16) -> i16 {
        if self.spec().is_flexible(version) { 2 } else { 1 }
    }

    /// Returns the version of the header before a response. That of ApiVersions is always 0, so
    /// that a client can read it before it knows any version (kafka-apis 3).
    pub const fn response_header_version(self, version: i16) -> i16 {
        match self {
            Self::ApiVersions => 0,
            _ if self.spec().is_flexible(version) => 1,
            _ => 0,
        }
    }
}

impl fmt::Display for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl TryFrom<i16> for ApiKey {
    type Error = DecodeError;

    fn try_from(code: i16) -> Result<Self, DecodeError> {
        Self::from_code(code).ok_or(DecodeError::UnknownApiKey(code))
    }
}

/// A value that can be written in several versions.
pub trait Encode {
    fn encode(&self, w: &mut Writer, version: i16) -> Result<(), EncodeError>;
}

/// The common interface of all messages and stored records, for code that handles any of them.
pub trait Message: Encode + Clone + fmt::Debug + Default + PartialEq + Send + 'static {
    const NAME: &'static str;
    const MIN_VERSION: i16;
    const MAX_VERSION: i16;
    /// The first flexible version, if there is one.
    const FLEXIBLE_FROM: Option<i16>;

    fn decode(r: &mut Reader, version: i16) -> Result<Self, DecodeError>;
}

/// A request, with the type of its response.
pub trait ApiRequest: Message {
    const API: ApiKey;
    type Response: ApiResponse;
}

/// A response. Most can tell the client for how long its quotas hold it up; the others tell 0 and
/// ignore what is set.
pub trait ApiResponse: Message {
    fn throttle_time_ms(&self) -> i32;
    fn set_throttle_time_ms(&mut self, time_ms: i32);
}

/// A response with one error code for the request as a whole.
pub trait ErrorResponse: Message {
    /// The response that says only that the request failed, and why.
    fn of_error(error: ErrorCode) -> Self;
}

macro_rules! messages {
    ($($message:path,)*) => {$(
        impl crate::api::Encode for $message {
            fn encode(
                &self,
                w: &mut crate::primitives::Writer,
                version: i16,
            ) -> Result<(), crate::error::EncodeError> {
                <$message>::encode(self, w, version)
            }
        }

        impl crate::api::Message for $message {
            const NAME: &'static str = <$message>::NAME;
            const MIN_VERSION: i16 = <$message>::MIN_VERSION;
            const MAX_VERSION: i16 = <$message>::MAX_VERSION;
            const FLEXIBLE_FROM: Option<i16> = <$message>::FLEXIBLE_FROM;

            fn decode(
                r: &mut crate::primitives::Reader,
                version: i16,
            ) -> Result<Self, crate::error::DecodeError> {
                <$message>::decode(r, version)
            }
        }
    )*};
}

macro_rules! api_requests {
    ($($api:ident: $request:ident, $response:ident;)*) => {$(
        impl crate::api::ApiRequest for super::messages::$request {
            const API: super::api_key::ApiKey = super::api_key::ApiKey::$api;
            type Response = super::messages::$response;
        }
    )*};
}

macro_rules! error_responses {
    ($($response:ident,)*) => {$(
        impl crate::api::ErrorResponse for super::messages::$response {
            fn of_error(error: crate::error_code::ErrorCode) -> Self {
                Self { error_code: error.code(), ..Self::default() }
            }
        }
    )*};
}

macro_rules! responses {
    (throttled { $($api:ident: $response:ident,)* } others { $($other:ident: $plain:ident,)* }) => {
        $(impl crate::api::ApiResponse for super::messages::$response {
            fn throttle_time_ms(&self) -> i32 {
                self.throttle_time_ms
            }

            fn set_throttle_time_ms(&mut self, time_ms: i32) {
                self.throttle_time_ms = time_ms;
            }
        })*

        $(impl crate::api::ApiResponse for super::messages::$plain {
            fn throttle_time_ms(&self) -> i32 {
                0
            }

            fn set_throttle_time_ms(&mut self, _: i32) {}
        })*

        impl super::response::Response {
            /// For how long the client's quotas hold it up.
            pub fn throttle_time_ms(&self) -> i32 {
                match self {
                    $(Self::$api(response) => response.throttle_time_ms,)*
                    $(Self::$other(_))|* => 0,
                }
            }

            /// Tells the client for how long its quotas hold it up, if the response can.
            pub fn set_throttle_time_ms(&mut self, time_ms: i32) {
                match self {
                    $(Self::$api(response) => response.throttle_time_ms = time_ms,)*
                    $(Self::$other(_))|* => {}
                }
            }
        }
    };
}

pub(crate) use {api_requests, error_responses, messages, responses};

impl Encode for Request {
    fn encode(&self, w: &mut Writer, version: i16) -> Result<(), EncodeError> {
        Self::encode(self, w, version)
    }
}

impl Encode for Response {
    fn encode(&self, w: &mut Writer, version: i16) -> Result<(), EncodeError> {
        Self::encode(self, w, version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_versions_follow_flexibility() {
        // These cases follow kafka-apis 2 and 3.
        assert_eq!(ApiKey::Fetch.request_header_version(11), 1);
        assert_eq!(ApiKey::Fetch.request_header_version(12), 2);
        assert_eq!(ApiKey::Fetch.response_header_version(12), 1);
        assert_eq!(ApiKey::ApiVersions.request_header_version(4), 2);
        assert_eq!(ApiKey::ApiVersions.response_header_version(4), 0);
        assert_eq!(ApiKey::SaslHandshake.request_header_version(1), 1);
    }

    #[test]
    fn keys_are_those_of_the_release() {
        assert_eq!(ApiKey::ALL.len(), 91);
        for &api in ApiKey::ALL {
            assert_eq!(ApiKey::try_from(api.code()), Ok(api));
        }
        for removed in 4..8 {
            assert_eq!(ApiKey::try_from(removed), Err(DecodeError::UnknownApiKey(removed)));
        }
        assert_eq!(ApiKey::InitProducerId.spec().stable_max_version(), 5);
        assert_eq!(ApiKey::Produce.to_string(), "Produce");
    }
}
