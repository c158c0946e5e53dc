//! The arguments that roots, logarithms and powers reject. Only their signs matter.

use crate::{Error, Result, code};

pub(crate) fn sqrt(x: f64) -> Result<()> {
    let message = "cannot take square root of a negative number";
    reject(x < 0.0, code::INVALID_ARGUMENT_FOR_POWER_FUNCTION, message)
}

pub(crate) fn logarithm(x: f64) -> Result<()> {
    let code = code::INVALID_ARGUMENT_FOR_LOGARITHM;
    reject(x == 0.0, code, "cannot take logarithm of zero")?;
    reject(x < 0.0, code, "cannot take logarithm of a negative number")
}

pub(crate) fn power(base: f64, exponent: f64, is_whole: bool) -> Result<()> {
    let code = code::INVALID_ARGUMENT_FOR_POWER_FUNCTION;
    reject(base == 0.0 && exponent < 0.0, code, "zero raised to a negative power is undefined")?;
    let message = "a negative number raised to a non-integer power yields a complex result";
    reject(base < 0.0 && !is_whole, code, message)
}

pub(super) fn reject(is_invalid: bool, code: &'static str, message: &str) -> Result<()> {
    if is_invalid { Err(Error::new(code, message)) } else { Ok(()) }
}
