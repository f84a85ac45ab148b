<?php
function pay(array $data, callable $cancelled): bool
{
    $witness = "$data[body]/witness";
    $order = "$data[body]/$data[attempt]";
    file_put_contents($witness, "began\n", FILE_APPEND);
    while (!file_exists("$order.pay")) {
        if (file_exists("$order.fail")) throw new Exception('no funds');
        if ($cancelled()) return false;
        usleep(200_000);
    }
    file_put_contents($witness, "paid\n", FILE_APPEND);
    return true;
}
