#!/bin/sh
# The company of `belfry dev --demo`. It gets the program, the start of the last day, its end, and a folder.
set -eu
program=$1 from=$2 to=$3 folder=$4
belfry() { "$program" "$@"; }

# A later start finds the company as it was left. An interrupted one goes on with the parts that are missing.
has() { belfry schedule get "$1" 2>/dev/null; }
create() { has "$1" || belfry schedule create "$@"; }
last_day() {
    [ -n "$(belfry backfill list "$1" -o name)" ] ||
        belfry backfill create "$1" --from "$from" --to "$to" --reason 'the past of the demo'
}

create shop/stock-feed --every 10s --command 'echo "214 articles updated"'
create shop/search-index --cron '*/30 * * * *' --command 'echo "index rebuilt"'
create ops/vacuum --cron '0 3 * * *' --each shard-1,shard-2,shard-3 --command "echo \"vacuumed \$BELFRY_ITEM\""
belfry calendar set billing/holidays --day '*-01-01,*-05-01,*-12-25,*-12-26'
create billing/payroll --calendar-rule 'days=25 times=09:00' --tz Europe/Berlin --exclude-calendar holidays \
    --on-holiday previous --command 'echo "48 salaries paid"'
last_day shop/search-index

# Two hours of the last day have failed. A repeat succeeds.
create data/load-orders --cron '0 * * * *' --owes each --command "
    case \$BELFRY_NOMINAL_TIME in *T03:* | *T15:*) case \$BELFRY_RUN in *-backfill*)
        echo 'could not extend file: no space left on device' >&2; exit 1
    esac; esac
    echo \"loaded the orders up to \$BELFRY_NOMINAL_TIME\""
create data/sales-report --cron '0 6 * * *' --after load-orders --done-within 2h --command 'echo "report sent"'
last_day data/load-orders

# A password is missing.
create billing/invoice-mail --every 30s --workdir "$folder" --command "
    [ -e smtp.password ] || { echo \"cannot log in to the mail server: create \$PWD/smtp.password\" >&2; exit 1; }
    echo '31 invoices sent'"

# The only host of a pool is switched off.
create shop/orders-to-erp --every 15s --pool erp --start-grace 5s --command 'echo "12 orders copied"'

# An executor dies in the middle of a payment.
create billing/payout --cron '0 4 * * *' --pool payments --lease 3s --command 'echo "sending 212 transfers"; sleep 20'
if [ -z "$(belfry run list billing/payout -o name)" ]; then
    "$program" executor --name payments-1 --pool payments 2>/dev/null &
    belfry schedule trigger billing/payout
    until belfry run list billing/payout | grep -q 'RUNNING\|SUCCEEDED\|UNKNOWN'; do sleep 1; done
    kill -KILL $!
fi

for schedule in shop/search-index data/load-orders; do
    until belfry backfill list "$schedule" | grep -q 'COMPLETED\|CANCELLED'; do sleep 1; done
done
