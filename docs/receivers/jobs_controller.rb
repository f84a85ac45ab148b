# In config/routes.rb: post "/jobs(/status)" => "jobs#receive"
class JobsController < ActionController::API
  KEY = ENV.fetch("SIGNING_KEY").delete_prefix("whsec_").unpack1("m")
  raise "SIGNING_KEY is too short" if KEY.bytesize < 24

  # Calls the functions of schema.sql. It has its own pool, so that a heartbeat finds a connection when jobs hold all others.
  class Runs < ActiveRecord::Base
    self.abstract_class = true
    establish_connection

    def self.call(function, *values)
      sql = sanitize_sql(["SELECT #{function}(?)", values])
      connection_pool.with_connection { |database| database.uncached { database.select_value(sql) } }
    end
  end

  class Job < ActiveJob::Base
    def perform(data)
      run = data.values_at("period_key", "fencing_token")
      return unless Runs.call(:take_run, *run)

      heartbeat = Concurrent::TimerTask.execute(execution_interval: 5) { Runs.call(:renew_run, *run) }
      begin
        finished = Work.find(data["schedule"]).call(data, -> { Runs.call(:must_stop_run, *run) })
      rescue StandardError => error
        return Runs.call(:finish_run, *run, "failed", error.message)
      end
      Runs.call(:finish_run, *run, finished ? "succeeded" : "cancelled", "")
    ensure
      heartbeat&.shutdown
    end
  end

  def receive
    return head :unauthorized unless signed?

    # Not `params`: it includes the query string, which is not signed.
    type, data = JSON.parse(request.raw_post).values_at("type", "data")
    id = data["period_key"]
    response.set_header("Retry-After", "1")
    if type == "run.start"
      return head :bad_request unless Work.find(data["schedule"])

      Job.perform_later(data) if Runs.call(:claim_run, id, data["fencing_token"], true)
      return head :accepted, location: "/jobs/status"
    end
    report = Runs.call(:report_run, id, type)
    report ? render(json: report) : head(:not_found)
  end

  private

  def signed?
    id, time, signatures = %w[id timestamp signature].map { |name| request.headers["webhook-#{name}"].to_s }
    expected = "v1," + [OpenSSL::HMAC.digest("SHA256", KEY, "#{id}.#{time}.#{request.raw_post}")].pack("m0")
    (Time.now.to_i - time.to_i).abs <= 300 &&
      signatures.split.any? { |given| ActiveSupport::SecurityUtils.secure_compare(given, expected) }
  end
end
