//! The SQL signature in the name of an export, and the WebAssembly type that it calls for.

use sql_syntax::{TokenKind, is_reserved, parse_type, tokenize};
use sql_types::{Field, SqlType};
use wasmi::{ExternType, Module, ValType};

/// `name(parameter TYPE, ...) -> TYPE -- description`
#[derive(Clone)]
pub(crate) struct Signature {
    pub(crate) export: String,
    pub(crate) name: String,
    pub(crate) description: String,
    pub(crate) parameters: Vec<Field>,
    pub(crate) returns: SqlType,
}

/// Returns the number type that carries a SQL type; `None` if its values are passed in memory.
pub(crate) fn carrier(ty: &SqlType) -> Option<ValType> {
    match ty {
        SqlType::Boolean | SqlType::Integer | SqlType::Time | SqlType::Date => Some(ValType::I32),
        SqlType::Bigint | SqlType::Timestamp => Some(ValType::I64),
        SqlType::Double => Some(ValType::F64),
        _ => None,
    }
}

impl Signature {
    pub(crate) fn new(export: &str, ty: &ExternType, module: &Module) -> Result<Self, String> {
        let signature = Self::parse(export)?;
        let inputs: Vec<_> = signature.parameters.iter().map(|field| carrier(&field.ty)).collect();
        let output = carrier(&signature.returns);
        let parameters =
            inputs.iter().flat_map(|it| it.map_or_else(|| vec![ValType::I32; 2], |it| vec![it]));
        check_function(Some(ty), &parameters.collect::<Vec<_>>(), output.unwrap_or(ValType::I64))?;
        if inputs.contains(&None) {
            check_function(module.get_export("alloc").as_ref(), &[ValType::I32], ValType::I32)
                .map_err(|reason| format!("it needs the export \"alloc\": {reason}"))?;
        }
        let has_memory = matches!(module.get_export("memory"), Some(ExternType::Memory(_)));
        if (inputs.contains(&None) || output.is_none()) && !has_memory {
            return Err("it needs the export \"memory\"".to_owned());
        }
        Ok(signature)
    }

    fn parse(export: &str) -> Result<Self, String> {
        let (declaration, description) = export.split_once("--").unwrap_or((export, ""));
        let parts = declaration.split_once("->").and_then(|(call, returns)| {
            Some((call.trim_end().strip_suffix(')')?.split_once('(')?, returns))
        });
        let ((name, parameters), returns) =
            parts.ok_or("expected name(parameter TYPE, ...) -> TYPE")?;
        let name = name.trim();
        let is_word =
            tokenize(name).next().is_some_and(|it| it.kind == TokenKind::Word && it.text == name);
        if !is_word || is_reserved(name) {
            return Err(format!("'{name}' is not a valid function name"));
        }
        let parameters =
            match parse_type(&format!("STRUCT<{parameters} >")).map_err(|error| error.message)? {
                SqlType::Struct(fields) => fields.to_vec(),
                _ => Vec::new(),
            };
        Ok(Signature {
            export: export.to_owned(),
            name: name.to_owned(),
            description: description.trim().to_owned(),
            parameters,
            returns: parse_type(returns).map_err(|error| error.message)?,
        })
    }
}

fn check_function(
    ty: Option<&ExternType>,
    parameters: &[ValType],
    result: ValType,
) -> Result<(), String> {
    match ty {
        Some(ExternType::Func(ty)) if ty.params() == parameters && ty.results() == [result] => {
            Ok(())
        }
        _ => {
            let parameters: String = parameters.iter().map(|ty| format!(" {ty:?}")).collect();
            Err(format!("expected (func (param{parameters}) (result {result:?}))").to_lowercase())
        }
    }
}
