# In config/routes.rb: post "/jobs(/status)" => "jobs#receive"
class JobsController < ActionController::API
  KEY = ENV.fetch("SIGNING_KEY").delete_prefix("whsec_").unpack1("m")
  raise "SIGNING_KEY is too short" if KEY.bytesize < 24

  class Run < ActiveRecord::Base
    self.table_name = "job_runs"
  end

  class Job < ActiveJob::Base
    def perform(data)
      run = Run.where(id: data["period_key"], token: data["fencing_token"])
      return if run.where(taken: false).update_all(taken: true).zero?

      begin
        finished = Work.pay(data, -> { Run.uncached { run.pick(:cancel) } })
      rescue StandardError => error
        return run.update_all(state: "failed", message: error.message)
      end
      run.update_all(state: finished ? "succeeded" : "cancelled")
    end
  end

  def receive
    return head :unauthorized unless signed?

    # Not `params`: it includes the query string, which is not signed.
    type, data = JSON.parse(request.raw_post).values_at("type", "data")
    id = data["period_key"]
    response.set_header("Retry-After", "1")
    if type == "run.start"
      return head :bad_request unless data["schedule"] == "pay"

      claim = Run.sanitize_sql(["SELECT claim_run(?, ?)", id, data["fencing_token"]])
      Job.perform_later(data) if Run.connection.select_value(claim)
      return head :accepted, location: "/jobs/status"
    end
    Run.where(id: id).update_all(cancel: true) if type == "run.cancel"
    render json: Run.find(id).slice(:state, :message)
  end

  private

  def signed?
    id, time, signatures = %w[id timestamp signature].map { |name| request.headers["webhook-#{name}"].to_s }
    expected = "v1," + [OpenSSL::HMAC.digest("SHA256", KEY, "#{id}.#{time}.#{request.raw_post}")].pack("m0")
    (Time.now.to_i - time.to_i).abs <= 300 &&
      signatures.split.any? { |given| ActiveSupport::SecurityUtils.secure_compare(given, expected) }
  end
end
