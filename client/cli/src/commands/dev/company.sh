#!/bin/sh
# The company of `belfry dev --demo`. It gets the program, and four times: six days ago, a day ago, the last full
# hour, and now.
set -eu
program=$1 six_days_ago=$2 yesterday=$3 full_hour=$4 now=$5
belfry() { "$program" "$@"; }

# A later start finds the company as it was left. An interrupted one goes on with the parts that are missing.
has() { belfry schedule get "$1" 2>/dev/null; }
create() { has "$1" || belfry schedule create "$@"; }
run_since() {
    [ -n "$(belfry backfill list "$1" -o name)" ] ||
        belfry backfill create "$1" --from "$2" --to "${3:-$now}" --reason 'the past of the demo'
}

# The troubles lie at fixed distances from the last full hour, so the demo is the same at any time of day. A daily job that
# would add a problem is next due a day after that hour.
hour=${full_hour#*T}
hour=${hour%%:*}
daily="0 $hour * * *"
hours_ago() { printf '%02d' $(((${hour#0} + 24 - $1) % 24)); }

# Two hours of the last day have failed. Only the cluster's first backfill fails, so a repeat or a repair succeeds.
create data/load-orders --cron '0 * * * *' --owes each --command "
    case \$BELFRY_RUN in *T$(hours_ago 3)0000Z-backfill1 | *T$(hours_ago 15)0000Z-backfill1)
        echo 'could not extend file: no space left on device' >&2; exit 1
    esac
    echo \"loaded the orders up to \$BELFRY_NOMINAL_TIME\""
create data/sales-report --owes latest --cron "$daily" --after load-orders --command 'echo "report sent"'
run_since data/load-orders "$yesterday"

# The daily closing began at the last full hour. Lyon has failed, and holds up the statements. A repair succeeds.
branches=berlin,dublin,ghent,leeds,lyon,oslo,porto,turin
if has fin/post; then is_new=false; else is_new=true; fi
if ! has fin/rates; then
    # Only a one-off can have a regular run in the past, so the schedule becomes daily after that run.
    create fin/post --at "$full_hour" --allow-past --each $branches --owes each \
        --description 'Each branch posts its entries for the daily closing.' --command "sleep 0.5
if [ \$BELFRY_ITEM = lyon ] && [ \"\$BELFRY_BACKFILL\" != true ]; then
    echo 'FATAL: connection to ledger-lyon:5432 refused' >&2; exit 1
fi
echo \"\$BELFRY_ITEM has posted\""
    until [ -n "$(belfry run list fin/post@lyon -o name)" ]; do sleep 0.2; done
    belfry schedule set fin/post --cron "$daily"
fi
create fin/rates --owes latest --cron "$daily" --command 'echo "31 exchange rates fetched"'
create fin/revalue --owes latest --after rates --command 'echo "4 currency accounts revalued"'
create fin/close --after post --after rates --owes each --command 'sleep 0.5; echo "ledger closed"'
create fin/statements --after close --after revalue --owes each --done-within 2h \
    --command 'sleep 0.5; echo "1204 statements sent"'
# An expected end needs five earlier successes of each schedule.
for branch in $(echo $branches | tr , ' '); do run_since "fin/post@$branch" "$six_days_ago" "$full_hour"; done
for schedule in rates revalue close statements; do run_since "fin/$schedule" "$six_days_ago"; done

create shop/stock-feed --owes latest --every 10s --command 'echo "214 articles updated"'
create shop/search-index --owes latest --cron '*/30 * * * *' --command 'echo "index rebuilt"'
create ops/vacuum --owes latest --cron '0 3 * * *' --each shard-1,shard-2,shard-3 --command "echo \"vacuumed \$BELFRY_ITEM\""
belfry calendar set billing/holidays --day '*-01-01,*-05-01,*-12-25,*-12-26'
create billing/payroll --owes each --calendar-rule 'days=25 times=09:00' --tz Europe/Berlin --exclude-calendar holidays \
    --on-holiday previous --command 'echo "48 salaries paid"'
run_since shop/search-index "$yesterday"

# A setting is missing.
create billing/invoice-mail --owes latest --every 30s --command "
    [ -n \"\$MAIL_RELAY\" ] || { echo 'cannot send mail: the variable MAIL_RELAY is not set' >&2; exit 1; }
    echo '31 invoices sent'"

# The only host of a pool is switched off.
create shop/orders-to-erp --owes latest --every 15s --pool erp --start-grace 5s --command 'echo "12 orders copied"'

# An executor dies in the middle of a payment.
create billing/payout --owes each --cron "$daily" --pool payments --lease 3s --command 'echo "sending 212 transfers"; sleep 20'
if [ -z "$(belfry run list billing/payout -o name)" ]; then
    "$program" executor --name payments-1 --pool payments 2>/dev/null &
    belfry schedule trigger billing/payout
    until belfry run list billing/payout | grep -q 'RUNNING\|SUCCEEDED\|UNKNOWN'; do sleep 1; done
    kill -KILL $!
fi

for schedule in shop/search-index data/load-orders; do
    until belfry backfill list "$schedule" | grep -q 'COMPLETED\|CANCELLED'; do sleep 1; done
done
if $is_new; then
    until [ "$(belfry run list fin/statements --state succeeded -o name | wc -l)" -ge 5 ]; do sleep 0.5; done
fi
