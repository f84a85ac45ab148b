export default {
  serverExternalPackages: ["belfry-sdk"],
  output: "standalone",
  // Belfry does not need this line. It keeps the tests' build from looking for a newer Next.js.
  experimental: { agentUpgrade: false },
};
