//! The catalogs of objects that cannot exist here, with the columns that tools ask for.

use super::{Definition, Rows};
use crate::System;

pub(super) fn none(_: &System, _: &mut Rows) {}

pub(super) const CATALOGS: &[Definition] = &[
    ("pg_auth_members", 1261, "roleid:oid member:oid grantor:oid admin_option:bool", none),
    ("pg_enum", 3501, "oid:oid enumtypid:oid enumsortorder:float4 enumlabel:name", none),
    (
        "pg_extension",
        3079,
        "oid:oid extname:name extowner:oid extnamespace:oid extversion:text",
        none,
    ),
    ("pg_foreign_server", 1417, "oid:oid srvname:name srvowner:oid srvoptions:text[]", none),
    ("pg_foreign_table", 3118, "ftrelid:oid ftserver:oid ftoptions:text[]", none),
    ("pg_inherits", 2611, "inhrelid:oid inhparent:oid inhseqno:int4 inhdetachpending:bool", none),
    ("pg_partitioned_table", 3350, "partrelid:oid partstrat:char partattrs:int2vector", none),
    (
        "pg_policy",
        3256,
        "oid:oid polname:name polrelid:oid polcmd:char polpermissive:bool polroles:oid[] \
         polqual:text polwithcheck:text",
        none,
    ),
    (
        "pg_publication",
        6104,
        "oid:oid pubname:name pubowner:oid puballtables:bool pubinsert:bool pubupdate:bool \
         pubdelete:bool pubtruncate:bool pubviaroot:bool",
        none,
    ),
    ("pg_publication_namespace", 6237, "oid:oid pnpubid:oid pnnspid:oid", none),
    (
        "pg_publication_rel",
        6106,
        "oid:oid prpubid:oid prrelid:oid prqual:text prattrs:int2vector",
        none,
    ),
    ("pg_range", 3541, "rngtypid:oid rngsubtype:oid rngmultitypid:oid rngcollation:oid", none),
    (
        "pg_sequence",
        2224,
        "seqrelid:oid seqtypid:oid seqstart:int8 seqincrement:int8 seqmax:int8 seqmin:int8 \
         seqcache:int8 seqcycle:bool",
        none,
    ),
    ("pg_shdescription", 2396, "objoid:oid classoid:oid description:text", none),
    (
        "pg_statistic_ext",
        3381,
        "oid:oid stxrelid:oid stxname:name stxnamespace:oid stxowner:oid stxstattarget:int4 \
         stxkeys:int2vector stxkind:char[]",
        none,
    ),
    (
        "pg_trigger",
        2620,
        "oid:oid tgrelid:oid tgparentid:oid tgname:name tgfoid:oid tgtype:int2 tgenabled:char \
         tgisinternal:bool tgconstraint:oid",
        none,
    ),
];
