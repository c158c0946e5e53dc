//! Generates the code that maps the names in a tenant's requests and responses.

use std::fmt::Write as _;

use super::NOTE;
use crate::codegen::model::{Api, Field, Kind, Mark, Message, Struct, field_name, snake_case};

/// Returns the only file. Fails for a string in an API for tenants that has no mark.
pub(crate) fn file(apis: &[Api]) -> Result<String, String> {
    let mut text = format!(
        "//! The names in all messages of brokers.\n//!\n//! {NOTE}\n\n\
         use wire::messages::*;\nuse wire::{{ApiKey, ErrorCode, ErrorResponse, Request, Response}};\n\n\
         use super::names::{{Mapped, Names, optional}};\n\n"
    );
    let apis: Vec<&Api> = apis.iter().filter(|api| api.broker).collect();
    tables(&apis, &mut text);
    for api in &apis {
        for message in [&api.request, &api.response] {
            if api.tenants {
                check(message)?;
            }
            let [top, parts @ ..] = &message.structs[..] else { continue };
            text.push_str(&implementation(message, top, &top.name));
            for part in parts.iter().filter(|part| has_names(message, part)) {
                let path = format!("{}::{}", snake_case(&message.name), part.name);
                text.push_str(&implementation(message, part, &path));
            }
        }
    }
    Ok(text)
}

fn check(message: &Message) -> Result<(), String> {
    let mut fields = message.structs.iter().flat_map(|owner| &owner.fields);
    match fields.find(|field| field.kind == Kind::String && field.mark.is_none()) {
        None => Ok(()),
        Some(field) => Err(format!(
            "{}: the API is open to tenants, so {} needs a mark such as @topic or @plain",
            message.name, field.name
        )),
    }
}

/// Writes which APIs are open, how the others are rejected, and the mapping of the enums.
fn tables(apis: &[&Api], text: &mut String) {
    let open = || apis.iter().filter(|api| api.tenants);
    let keys: Vec<String> = open().map(|api| format!("ApiKey::{}", api.name)).collect();
    let _ = write!(
        text,
        "pub(crate) fn is_open(api: ApiKey) -> bool {{\nmatches!(api, {})\n}}\n\n\
         /// The response that rejects a closed API, if it has an error code for the whole request.\n\
         pub(crate) fn rejection(api: ApiKey, error: ErrorCode) -> Option<Response> {{\n\
         Some(match api {{\n",
        keys.join(" | ")
    );
    for api in apis.iter().filter(|api| !api.tenants && api.response.has_error_code()) {
        let _ = writeln!(text, "ApiKey::{0} => {0}Response::of_error(error).into(),", api.name);
    }
    text.push_str("_ => return None,\n})\n}\n\n");
    for role in ["Request", "Response"] {
        let _ = writeln!(text, "impl Mapped for {role} {{\n{SIGNATURE} {{\nmatch self {{");
        for api in open() {
            let _ = writeln!(text, "Self::{}(body) => body.map_names(names),", api.name);
        }
        text.push_str("_ => true,\n}\n}\n}\n\n");
    }
}

const SIGNATURE: &str = "fn map_names(&mut self, names: Names<'_>) -> bool";

fn has_names(message: &Message, owner: &Struct) -> bool {
    owner.fields.iter().any(|field| mapping(message, field).is_some())
}

fn implementation(message: &Message, owner: &Struct, path: &str) -> String {
    let (mut statements, mut conditions) = (String::new(), Vec::new());
    for field in &owner.fields {
        let Some(Mapping { call, can_be_foreign }) = mapping(message, field) else { continue };
        let place = format!("self.{}", field_name(&field.name));
        let each = format!("|it| {}", call.replace("VALUE", "it").replace("RECEIVER", "it"));
        let line = match (field.array, field.nullable.is_some()) {
            (false, false) => {
                let call = call.replace("VALUE", &format!("&mut {place}"));
                call.replace("RECEIVER", &place)
            }
            (false, true) => format!("optional(&mut {place}, {each})"),
            (true, false) => format!("{place}.retain_mut({each})"),
            (true, true) => {
                format!("if let Some(all) = &mut {place} {{ all.retain_mut({each}); }}")
            }
        };
        match (field.array, field.nullable.is_some()) {
            (true, true) => statements.push_str(&format!("{line}\n")),
            (false, _) if can_be_foreign => conditions.push(line),
            _ => statements.push_str(&format!("{line};\n")),
        }
    }
    if statements.is_empty() && conditions.is_empty() {
        return format!("impl Mapped for {path} {{}}\n\n");
    }
    // Not `&&`: every field has to be mapped.
    let result = if conditions.is_empty() { "true".to_owned() } else { conditions.join(" & ") };
    format!("impl Mapped for {path} {{\n{SIGNATURE} {{\n{statements}{result}\n}}\n}}\n\n")
}

/// How one value of a field is mapped.
struct Mapping {
    /// An expression with `VALUE` for a mutable reference to it, or `RECEIVER` for the value itself.
    call: String,
    /// Whether a value that is not the tenant's removes the struct around it.
    can_be_foreign: bool,
}

fn mapping(message: &Message, field: &Field) -> Option<Mapping> {
    if let Kind::Struct(name) = &field.kind {
        let mapping =
            Mapping { call: "RECEIVER.map_names(names)".to_owned(), can_be_foreign: true };
        return has_names(message, message.find(name)?).then_some(mapping);
    }
    let (call, can_be_foreign) = match field.mark? {
        Mark::Topic | Mark::Group | Mark::Transaction => ("name(VALUE)", true),
        Mark::User => ("user(VALUE)", true),
        Mark::Resource => ("config_resource(self.resource_type, VALUE)", true),
        Mark::Setting => ("setting(&self.name, VALUE)", false),
        Mark::Message => ("message(VALUE)", false),
        Mark::Cluster => ("cluster_id(VALUE)", false),
        Mark::Subscription => ("subscription(VALUE)", false),
        Mark::Assignment => ("assignment(VALUE)", false),
        Mark::Handler | Mark::Plain => return None,
    };
    Some(Mapping { call: format!("names.{call}"), can_be_foreign })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codegen::parser::{Definitions, parse};

    fn generate(flags: &str, mark: &str) -> Result<String, String> {
        let text =
            format!("api 1 A broker {flags}\nrequest 0\n  Name: string {mark}\nresponse 0\n");
        let Definitions::Api(api) = parse(&text)? else { panic!("an API") };
        file(&[*api])
    }

    #[test]
    fn an_api_is_open_only_if_every_string_is_classified() {
        assert!(generate("tenants", "").is_err_and(|error| error.contains("Name needs a mark")));
        assert!(generate("tenants", "@topics").is_err_and(|error| error.contains("unknown mark")));
        assert!(generate("tenants", "@topic").is_ok_and(|text| text.contains("ApiKey::A")));
        assert!(generate("", "").is_ok_and(|text| !text.contains("ApiKey::A")));
    }
}
