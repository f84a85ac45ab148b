<?php
function find_work(string $schedule): ?callable
{
    if ($schedule === 'pay') return 'pay';
    if (str_starts_with($schedule, 'appointment-')) return 'remind';
    return null;
}

function remind(array $data, callable $cancelled): bool
{
    file_put_contents(getenv('REMINDERS'), "$data[schedule] $data[body]\n", FILE_APPEND);
    return true;
}

function pay(array $data, callable $cancelled): bool
{
    $witness = "$data[body]/witness";
    $order = "$data[body]/$data[attempt]";
    file_put_contents("$data[body]/pid", getmypid());
    file_put_contents($witness, "began\n", FILE_APPEND);
    while (!file_exists("$order.pay")) {
        if (file_exists("$order.fail")) throw new Exception('no funds');
        if (!file_exists("$order.block") && $cancelled()) return false;
        usleep(200_000);
    }
    file_put_contents($witness, "paid\n", FILE_APPEND);
    return true;
}
