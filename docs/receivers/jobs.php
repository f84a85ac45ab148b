<?php
// Route /jobs and /jobs/status to this script. It needs PHP-FPM, and the work occupies one of its children.
// The heartbeat needs `proc_open`, and the program `php` in PHP_BINDIR.

function call(PDO $database, string $function, string ...$values): mixed
{
    $statement = $database->prepare("SELECT $function(" . implode(', ', array_fill(0, count($values), '?')) . ')');
    $statement->execute($values);
    return $statement->fetchColumn();
}

// The heartbeat. FPM has no threads, so the child starts this script as a process. Its input closes when the work ends or dies.
if (PHP_SAPI === 'cli') {
    for ($input = [STDIN], $none = null; stream_select($input, $none, $none, 5) === 0; $input = [STDIN]) {
        try {
            call($database ??= new PDO(getenv('DATABASE_DSN')), 'renew_run', $argv[1], $argv[2]);
        } catch (PDOException $error) {
            error_log("run $argv[1] has missed a heartbeat: {$error->getMessage()}");
            $database = null;
        }
    }
    exit;
}

require 'work.php';

function answer(int $status, string $report = ''): void
{
    http_response_code($status);
    header('Content-Type: application/json');
    header('Retry-After: 1');
    echo $report;
    fastcgi_finish_request();
}

function is_signed(string $body): bool
{
    $key = base64_decode(substr(getenv('SIGNING_KEY'), strlen('whsec_')));
    $id = $_SERVER['HTTP_WEBHOOK_ID'] ?? '';
    $time = $_SERVER['HTTP_WEBHOOK_TIMESTAMP'] ?? '';
    $expected = 'v1,' . base64_encode(hash_hmac('sha256', "$id.$time.$body", $key, true));
    $signatures = explode(' ', $_SERVER['HTTP_WEBHOOK_SIGNATURE'] ?? '');
    return strlen($key) >= 24 && abs(time() - (int) $time) <= 300
        && array_filter($signatures, fn ($given) => hash_equals($expected, $given));
}

$body = file_get_contents('php://input');
if (!is_signed($body)) return answer(401);
http_response_code(500); // With display_errors, PHP would answer a crash with 200, which counts as success.
['type' => $type, 'data' => $data] = json_decode($body, true);
$id = $data['period_key'];
$database = new PDO(getenv('DATABASE_DSN'));

if ($type !== 'run.start') {
    $report = call($database, 'report_run', $id, $type);
    return $report ? answer(200, $report) : answer(404);
}
$work = find_work($data['schedule']);
if (!$work) return answer(400);
ignore_user_abort(true);
set_time_limit(0);
$token = $data['fencing_token'];
$claimed = call($database, 'claim_run', $id, $token);
header('Location: /jobs/status');
answer(202);
if (!$claimed) return;
try {
    $heartbeat = proc_open([PHP_BINDIR . '/php', __FILE__, $id, $token], [['pipe', 'r']], $pipes, null, getenv());
    $finished = $work($data, fn () => call($database, 'must_stop_run', $id, $token));
    [$state, $message] = [$finished ? 'succeeded' : 'cancelled', ''];
} catch (Throwable $error) {
    [$state, $message] = ['failed', $error->getMessage()];
}
call($database, 'finish_run', $id, $token, $state, $message);
