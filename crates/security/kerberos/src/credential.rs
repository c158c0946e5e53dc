//! The credentials of an [`Identity`].

use std::ffi::{CStr, CString};
use std::ptr;

use libgssapi::credential::{Cred, CredUsage};
use libgssapi::error::{Error, MajorFlags};
use libgssapi::oid::{GSS_MECH_KRB5, GSS_NT_KRB5_PRINCIPAL};
use libgssapi_sys::{
    _GSS_C_INDEFINITE, GSS_C_ACCEPT, GSS_C_INITIATE, GSS_S_COMPLETE, gss_OID_desc,
    gss_OID_set_desc, gss_acquire_cred_from, gss_buffer_desc, gss_cred_usage_t, gss_import_name,
    gss_key_value_element_desc, gss_key_value_set_desc, gss_name_t, gss_release_name,
};

use crate::{Identity, KerberosError};

/// Finds the key of a server, or the ticket of a client. A client with a file of keys gets a ticket
/// when it has none that lasts.
///
/// # Errors
/// There is no key, or no ticket.
pub(crate) fn credential(identity: &Identity, usage: CredUsage) -> Result<Cred, KerberosError> {
    let is_server = matches!(usage, CredUsage::Accept);
    let principal = identity.principal.as_deref().filter(|name| !(is_server && *name == "*"));
    let keys = identity.keytab.clone().filter(|_| !is_server);
    let mut store: Vec<(&CStr, CString)> = Vec::new();
    let mut put = |key, value: &str| {
        let value = CString::new(value);
        let value = value
            .map_err(|_| KerberosError::Library("a name contains a NUL character".to_owned()))?;
        store.push((key, value));
        Ok::<_, KerberosError>(())
    };
    match (&identity.keytab, &identity.tickets) {
        (Some(keytab), _) if is_server => put(c"keytab", keytab)?,
        (Some(keytab), _) => {
            put(c"client_keytab", keytab)?;
            // The tickets of whoever runs the program are not mixed up with those of the keys.
            let own = format!("MEMORY:ottla {} {keytab}", principal.unwrap_or_default());
            put(c"ccache", &own)?;
        }
        (None, Some(tickets)) if !is_server => put(c"ccache", tickets)?,
        (None, _) => {}
    }
    acquire(principal, usage, &store).map_err(|error| match (KerberosError::from(error), keys) {
        // The library only says that there is no ticket either.
        (KerberosError::Library(why), Some(keytab)) => KerberosError::Keys { keytab, why },
        (error, _) => error,
    })
}

/// Calls `gss_acquire_cred_from`, for which `libgssapi` has no safe function.
#[allow(unsafe_code, reason = "only this call takes the files of keys and tickets by name")]
fn acquire(
    principal: Option<&str>,
    usage: CredUsage,
    store: &[(&CStr, CString)],
) -> Result<Cred, Error> {
    let mut elements: Vec<gss_key_value_element_desc> = store
        .iter()
        .map(|(key, value)| gss_key_value_element_desc { key: key.as_ptr(), value: value.as_ptr() })
        .collect();
    let store = gss_key_value_set_desc {
        count: u32::try_from(elements.len()).unwrap_or(0),
        elements: elements.as_mut_ptr(),
    };
    let mut kerberos = oid(&GSS_MECH_KRB5);
    let mut mechanisms = gss_OID_set_desc { count: 1, elements: &raw mut kerberos };
    let usage = if matches!(usage, CredUsage::Accept) { GSS_C_ACCEPT } else { GSS_C_INITIATE };
    let name = principal.map(Name::new).transpose()?;
    let (mut minor, mut found) = (0, ptr::null_mut());
    // SAFETY: every pointer is null where the call allows it, or to a value that outlives the call.
    let major = unsafe {
        gss_acquire_cred_from(
            &raw mut minor,
            name.as_ref().map_or(ptr::null_mut(), |name| name.0),
            _GSS_C_INDEFINITE,
            &raw mut mechanisms,
            usage as gss_cred_usage_t,
            &raw const store,
            &raw mut found,
            ptr::null_mut(),
            ptr::null_mut(),
        )
    };
    complete(major, minor)?;
    // SAFETY: nobody else has the credential.
    Ok(unsafe { Cred::from_c(found) })
}

/// The name of a principal, as the library has it.
struct Name(gss_name_t);

impl Name {
    #[allow(unsafe_code, reason = "libgssapi does not give out the pointer of its names")]
    fn new(principal: &str) -> Result<Self, Error> {
        let mut kind = oid(&GSS_NT_KRB5_PRINCIPAL);
        let mut text = gss_buffer_desc {
            length: principal.len(),
            value: principal.as_ptr().cast_mut().cast(),
        };
        let (mut minor, mut name) = (0, ptr::null_mut());
        // SAFETY: the call only reads the text, which outlives it.
        let major =
            unsafe { gss_import_name(&raw mut minor, &raw mut text, &raw mut kind, &raw mut name) };
        complete(major, minor)?;
        Ok(Self(name))
    }
}

impl Drop for Name {
    #[allow(unsafe_code, reason = "the library allocated the name")]
    fn drop(&mut self) {
        let mut minor = 0;
        // SAFETY: the name is the library's, and is not used any more.
        unsafe { gss_release_name(&raw mut minor, &raw mut self.0) };
    }
}

fn oid(bytes: &'static [u8]) -> gss_OID_desc {
    // An identifier has a few bytes.
    let length = u32::try_from(bytes.len()).unwrap_or(0);
    gss_OID_desc { length, elements: bytes.as_ptr().cast_mut().cast() }
}

fn complete(major: u32, minor: u32) -> Result<(), Error> {
    let major_flags = MajorFlags::from_bits_retain(major);
    if major == GSS_S_COMPLETE { Ok(()) } else { Err(Error { major: major_flags, minor }) }
}
