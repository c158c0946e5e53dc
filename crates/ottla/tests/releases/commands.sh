# The commands of the transcripts, which run in an unpacked archive.
#
# Adapt these functions when today's command line changes, so that the transcripts stay as recorded.
# OTTLA is the binary, HOST a loopback address, and RECEIVER the address of a webhook receiver.
set -e -o pipefail

ottla() { "$OTTLA" "$@"; }

# Prints the address of a listener, from the first line of a node's output.
# Without such a listener it prints an invalid one, since a command would take its default for none.
address() { sed -n "1s|.*$1://\([0-9.:]*\).*|\1|p" "${2:-node}.out" | grep . || echo "listener:missing"; }

# Becomes the node. The arguments are further settings.
start_node() {
    local overrides=()
    for setting in log.dirs=data backup.url= {metrics,rest.proxy}.listeners= "controller.quorum.voters=1@$HOST:0" \
        "listeners=CLIENTS://$HOST:0,CONTROLLER://$HOST:0" "amqp.listeners=amqp://$HOST:0" \
        {schema.registry,console,connect,ksql,iceberg,amqp.management}".listeners=http://$HOST:0" \
        remote.log.storage.system.enable=true "remote.log.storage.url=file://$PWD/tiers" "$@"; do
        overrides+=(--override "$setting")
    done
    # Push subscriptions and alerts name the host hooks.test, so that they store no port.
    HTTP_PROXY=http://$RECEIVER exec "$OTTLA" start "${BASH_SOURCE%/*}/server.properties" "${overrides[@]}"
}

# Becomes an empty node for a recovery. A backup does not have the files of Iceberg tables.
start_replacement() {
    start_node log.dirs=recovered ksql.streams.state.dir=recovered-sql-state \
        "remote.log.storage.url=file://$PWD/recovered-tiers" \
        "iceberg.warehouse.url=file://$PWD/data/__cluster_metadata-1/iceberg"
}

# Becomes the source of the mirror link.
start_source() {
    local overrides=()
    for setting in log.dirs=source log.retention.ms=-1 offsets.topic.num.partitions=1 \
        {schema.registry,console,connect,ksql,iceberg,rest.proxy,metrics}.listeners=; do
        overrides+=(--override "$setting")
    done
    exec "$OTTLA" start --listen "$HOST:0" "${overrides[@]}"
}

recover() {
    as admin backup verify "file://$PWD/backup" --passphrase-file passphrase --key-store keys.properties
    as admin recover "file://$PWD/backup" --passphrase-file passphrase --key-store keys.properties --execute
    as admin recover --activate --passphrase-file passphrase
}

# Runs a short command as a user.
as() { ottla "${@:2}" --server "$(address CLIENTS)" --config "$1.properties"; }

at_source() { ottla "$@" --server "$(address PLAINTEXT source)"; }

# Runs one of Kafka's tools as the administrator.
tool() { ottla "kafka-$1" --bootstrap-server "$(address CLIENTS)" --command-config admin.properties "${@:2}"; }

# Prints the records of a topic as JSON, for the administrator or the given user.
records() { as "${2:-admin}" record read "$1" --from beginning --format json; }

# http SERVICE METHOD PATH [BODY]
http() {
    curl --silent --show-error --fail-with-body --noproxy '*' --max-time 60 --user "${LOGIN:-admin:admin-secret}" \
        --request "$2" --header 'Content-Type: application/json' ${4:+--data "$4"} "http://$(address "$1 http")$3"
}

shell() {
    local login=${LOGIN:-admin:admin-secret}
    ottla sql "http://$(address 'sql http')" --user "${login%%:*}" --password "${login#*:}" --output json "$@"
}

ksql() { shell --dialect ksql -e "$1"; }

sql() { shell --dialect postgres -e "$1"; }

# Prints USER:PASSWORD of a saved login.
login() { sed -n 's/.*username="\([^"]*\)" password="\([^"]*\)".*/\1:\2/p' "$1.properties"; }

# Runs a short command that needs Schema Registry.
with_schemas() { as registry "$@" --schema-registry "http://$(address 'schemas http')"; }

copy() { ottla copy "$@" --connect "http://$(address 'connect http')" --config admin.properties; }

# committed TOPIC COUNT prints the first committed values.
committed() {
    tool console-consumer --topic "$1" --partition 0 --offset earliest --isolation-level read_committed \
        --max-messages "$2" --timeout-ms 20000 | awk '{print NR, $0}'
}

# transact TOPIC TRANSACTIONAL_ID VALUE
transact() {
    echo "$3" > "$2.payload"
    tool producer-perf-test --topic "$1" --transactional-id "$2" --payload-file "$2.payload" --num-records 1 \
        --throughput -1
}

# rewrite TOPIC OLD NEW appends a topic's first record again, with another word.
rewrite() {
    tool console-consumer --topic "$1" --partition 0 --offset earliest --max-messages 1 \
        --formatter-property print.key=true | sed "s/$2/$3/" | as admin record write "$1" --key-until $'\t'
}

# Prints the topic, partition and offset of each of a group's commits.
offsets() { tool consumer-groups --describe --group "$1" | awk -v group="$1" '$1 == group {print $2, $3, $4}'; }

# take TOPIC GROUP prints and acknowledges the next record of a share group.
take() { tool console-share-consumer --topic "$1" --group "$2" --max-messages 1 --timeout-ms 60000 "${@:3}"; }

restore_records() { as admin trash restore --records "$1"; }

# Prints the number of rows of an Iceberg table.
table_rows() { as admin table status "$1" --format json | grep -o '"rows": *[0-9]*' | tr -dc '0-9\n'; }
