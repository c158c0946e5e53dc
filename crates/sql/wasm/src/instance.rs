//! Instances of a module, and calls into them.
//!
//! An instance is used again until a call fails. That call is then repeated in a new one, so a module
//! never has to free memory: it is replaced when it is full.

use parking_lot::Mutex;
use sql_expr::{EvalError, from_json, to_json};
use sql_types::time::DAY_MS;
use sql_types::{SqlType, Value};
use wasmi::{Memory, Module, Store, StoreLimits, StoreLimitsBuilder, TrapCode, Val};

use crate::Limits;
use crate::signature::Signature;

const TABLE_ELEMENTS_MAX: usize = 100_000;
const TABLES_MAX: usize = 4;

/// The idle instances of a module: at most one for each thread that has called it.
pub(crate) struct Pool {
    module: Module,
    limits: Limits,
    idle: Mutex<Vec<Instance>>,
}

impl Pool {
    pub(crate) fn new(module: Module, limits: Limits) -> Result<Pool, String> {
        Instance::new(&module, limits)?;
        Ok(Pool { module, limits, idle: Mutex::default() })
    }

    pub(crate) fn call(
        &self,
        signature: &Signature,
        arguments: &[Value],
    ) -> Result<Value, EvalError> {
        if arguments.iter().any(Value::is_null) {
            return Ok(Value::Null);
        }
        let idle = || self.idle.lock();
        let run = |mut instance: Instance| {
            let value = instance.call(signature, arguments)?;
            idle().push(instance);
            Ok(value)
        };
        let used = idle().pop();
        match used.map(run) {
            Some(Ok(value)) => Ok(value),
            _ => Instance::new(&self.module, self.limits).and_then(run).map_err(EvalError::new),
        }
    }
}

struct Instance {
    store: Store<StoreLimits>,
    exports: wasmi::Instance,
    limits: Limits,
}

fn describe(error: &wasmi::Error, limits: Limits) -> String {
    match error.as_trap_code() {
        Some(TrapCode::OutOfFuel) => format!("it needs more than {} units of fuel", limits.fuel),
        Some(TrapCode::GrowthOperationLimited) => {
            format!("it needs more than {} bytes of memory", limits.memory_bytes)
        }
        _ => error.to_string(),
    }
}

impl Instance {
    fn new(module: &Module, limits: Limits) -> Result<Instance, String> {
        let bounds = StoreLimitsBuilder::new()
            .memory_size(limits.memory_bytes)
            .memories(1)
            .table_elements(TABLE_ELEMENTS_MAX)
            .tables(TABLES_MAX)
            .trap_on_grow_failure(true);
        let mut store = Store::new(module.engine(), bounds.build());
        store.limiter(|bounds| bounds);
        let started = store
            .set_fuel(limits.fuel)
            .and_then(|()| wasmi::Instance::new(&mut store, module, &[]));
        let exports = started.map_err(|error| {
            format!(
                "it does not start within {} bytes of memory: {}",
                limits.memory_bytes,
                describe(&error, limits)
            )
        })?;
        Ok(Instance { store, exports, limits })
    }

    fn call(&mut self, signature: &Signature, arguments: &[Value]) -> Result<Value, String> {
        self.store.set_fuel(self.limits.fuel).map_err(|error| error.to_string())?;
        let mut inputs = Vec::new();
        for (value, parameter) in arguments.iter().zip(&signature.parameters) {
            match value {
                Value::Boolean(value) => inputs.push(Val::I32((*value).into())),
                Value::Integer(n) | Value::Time(n) | Value::Date(n) => inputs.push(Val::I32(*n)),
                Value::Bigint(n) | Value::Timestamp(n) => inputs.push(Val::I64(*n)),
                Value::Double(number) => inputs.push(Val::from(*number)),
                Value::String(text) => inputs.extend(self.write(text.as_bytes())?),
                Value::Bytes(bytes) => inputs.extend(self.write(bytes)?),
                _ => inputs.extend(self.write(to_json(value, &parameter.ty).as_bytes())?),
            }
        }
        Ok(match (self.invoke(&signature.export, &inputs)?, &signature.returns) {
            (Val::I32(number), SqlType::Boolean) => Value::Boolean(number != 0),
            (Val::I32(number), SqlType::Integer) => Value::Integer(number),
            (Val::I32(days), SqlType::Date) => Value::Date(days),
            (Val::I32(ms), SqlType::Time) if (0..DAY_MS).contains(&ms.into()) => Value::Time(ms),
            (Val::I64(number), SqlType::Bigint) => Value::Bigint(number),
            (Val::I64(ms), SqlType::Timestamp) => Value::Timestamp(ms),
            (Val::F64(number), _) => Value::Double(number.into()),
            (Val::I64(-1), _) => Value::Null,
            (Val::I64(span), ty) => self.read(span as u64, ty)?,
            (_, ty) => return Err(format!("its result is not a valid {ty}")),
        })
    }

    fn invoke(&mut self, export: &str, inputs: &[Val]) -> Result<Val, String> {
        let function = self.exports.get_func(&self.store, export).ok_or("an export is missing")?;
        let mut outputs = [Val::I32(0)];
        function
            .call(&mut self.store, inputs, &mut outputs)
            .map_err(|error| describe(&error, self.limits))?;
        let [output] = outputs;
        Ok(output)
    }

    fn memory(&self) -> Result<Memory, &'static str> {
        self.exports.get_memory(&self.store, "memory").ok_or("it exports no memory")
    }

    /// Copies an argument into the module's memory, and returns its address and length.
    fn write(&mut self, bytes: &[u8]) -> Result<[Val; 2], String> {
        let length = Val::I32(bytes.len().try_into().map_err(|_| "an argument is too long")?);
        let address = self.invoke("alloc", std::slice::from_ref(&length))?;
        let offset = address.i32().unwrap_or_default() as u32 as usize;
        let written = self.memory()?.write(&mut self.store, offset, bytes);
        written.map_err(|_| "\"alloc\" returned an address outside its memory")?;
        Ok([address, length])
    }

    /// Reads a result whose address is in the high 32 bits, and whose length is in the low ones.
    fn read(&self, span: u64, ty: &SqlType) -> Result<Value, String> {
        let from_address = self.memory()?.data(&self.store).get((span >> 32) as usize..);
        let bytes = from_address.and_then(|rest| rest.get(..span as u32 as usize));
        let bytes = bytes.ok_or("its result lies outside its memory")?;
        let text = || str::from_utf8(bytes).map_err(|_| "its result is not valid UTF-8");
        Ok(match ty {
            SqlType::Bytes => Value::Bytes(bytes.into()),
            SqlType::String => Value::string(text()?),
            _ => from_json(text()?, ty).map_err(|error| error.message)?,
        })
    }
}
