export function GET() {
  return new Response(null, { status: globalThis.executor?.isConnected() ? 204 : 503 });
}
