<?php
// Route /jobs and /jobs/status to this script. It needs PHP-FPM, and the work occupies one of its children.
require 'work.php';

function answer(int $status, array $report = []): void
{
    http_response_code($status);
    header('Content-Type: application/json');
    header('Retry-After: 1');
    echo json_encode($report);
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
$row = function (string $sql, ...$values) use ($database) {
    $statement = $database->prepare($sql);
    $statement->execute($values);
    return $statement->fetch(PDO::FETCH_ASSOC);
};

if ($type !== 'run.start') {
    if ($type === 'run.cancel') $row('UPDATE job_runs SET cancel = true WHERE id = ?', $id);
    $report = $row('SELECT state, message FROM job_runs WHERE id = ?', $id);
    return $report ? answer(200, $report) : answer(404);
}
if ($data['schedule'] !== 'pay') return answer(400);
ignore_user_abort(true);
set_time_limit(0);
$claimed = $row('SELECT claim_run(?, ?)', $id, $data['fencing_token'])['claim_run'];
header('Location: /jobs/status');
answer(202);
if (!$claimed) return;
try {
    $finished = pay($data, fn () => $row('SELECT cancel FROM job_runs WHERE id = ?', $id)['cancel']);
    [$state, $message] = [$finished ? 'succeeded' : 'cancelled', ''];
} catch (Throwable $error) {
    [$state, $message] = ['failed', $error->getMessage()];
}
$row('UPDATE job_runs SET state = ?, message = ? WHERE id = ?', $state, $message, $id);
