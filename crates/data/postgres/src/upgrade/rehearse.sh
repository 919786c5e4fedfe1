# Restores a running server's schema as pg_upgrade would, into a copy of the later version's empty database.
# Arguments: the later version's programs, its data, the copy, its socket's folder; the running server's socket folder and port; the user.
set -eu
bin=$1 empty=$2 copy=$3 socket=$4 source=$5 port=$6 user=$7

rm -rf "$copy"
cp -Rp "$empty" "$copy"
trap '"$bin/pg_ctl" --silent --pgdata "$copy" --mode immediate stop; rm -rf "$copy"' EXIT
"$bin/pg_ctl" --silent --pgdata "$copy" --log "$copy/log" --timeout 600 \
    --options "-b -p $port -c listen_addresses= -c fsync=off" start
"$bin/pg_dumpall" --host "$source" --port "$port" --username "$user" \
    --binary-upgrade --schema-only --quote-all-identifiers --no-tablespaces --no-sync --file "$copy/schema.sql"
"$bin/psql" --host "$socket" --port "$port" --username "$user" --dbname postgres \
    --no-psqlrc --quiet --set ON_ERROR_STOP=1 --output /dev/null <"$copy/schema.sql"
