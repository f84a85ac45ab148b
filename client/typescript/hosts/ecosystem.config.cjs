module.exports = {
  apps: [{ name: "shop", script: "express.mjs", exec_mode: "cluster", instances: 2, kill_timeout: 50_000 }],
};
