# shellcheck shell=sh disable=SC2016 # the executor expands the variables
# A month-end closing, for month_end.rs. Each branch posts on the last working day. The closing waits for all branches and for the rates.
belfry calendar set holidays --day '*-01-01,*-05-01,*-12-24,*-12-25,*-12-26,*-12-31'
belfry schedule create rates --cron '0 17 * * *' --tz Europe/Berlin --command 'echo rates'
belfry schedule create post --calendar-rule 'workdays=-1 times=18:00' --tz Europe/Berlin --exclude-calendar holidays \
  --each berlin,lyon,porto --owes each \
  --command 'echo "$BELFRY_ITEM posts $BELFRY_WINDOW_START to $BELFRY_NOMINAL_TIME"'
belfry schedule create close --after post --after rates --owes each --param mode=final --param-choices mode=final,trial \
  --command 'echo "closing: $BELFRY_PARAM_MODE"'
belfry schedule create statements --after close --owes each --done-within 12h --param mode=final \
  --command 'echo "statements: $BELFRY_PARAM_MODE"'
