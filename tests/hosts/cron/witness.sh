#!/bin/sh
# The job of every line and timer: `witness NAME`. It writes one line at its start, and one at its end.
# Belfry gives it a window. Under cron and systemd it reads the clock.
folder=$PWD
cd /var/lib/witness || exit
echo "$1|$(hostname)|$(id -un)|${BELFRY_WINDOW_START:-}|${BELFRY_NOMINAL_TIME:-$(date +%s)}|$folder ${GREETING:-} $(tr '\n' ,)" >>starts
while [ -e "hold-$1" ]; do sleep 1; done
echo "$1" >>ends
