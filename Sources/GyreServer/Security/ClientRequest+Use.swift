import GyreAdmin
import GyreBase
import GyreMessages
import GyreWire

extension ClientRequest {
    /// What the request does. A question must be decoded to learn that, so an inquiry is described as one that is
    /// unknown.
    var use: RequestUse {
        let need = self.accessNeed
        switch self {
        case .write(.put(let put)):
            return RequestUse("put", needs: need, .write, bucket: put.name.bucket, key: put.name.key)
        case .write(.delete(let delete)):
            var use = RequestUse("delete", needs: need, .write, bucket: delete.name.bucket, key: delete.name.key)
            use.isDelete = true
            return use
        case .get(let get): return RequestUse("get", needs: need, .read, bucket: get.name.bucket, key: get.name.key)
        case .list(let list): return RequestUse("list", needs: need, .read, bucket: list.bucket)
        case .query(let query): return RequestUse("query", needs: need, .read, bucket: query.range.bucket)
        case .admin(.clear(let clear)): return RequestUse("clear", needs: need, .change, bucket: clear.bucket)
        case .admin(.cut): return RequestUse("backup", needs: need)
        case .admin(.moment): return RequestUse("moment", needs: need)
        case .admin(.changes): return RequestUse("watch", needs: need)
        case .admin(let request): return request.equivalentQuestion?.use ?? RequestUse("inquiry", needs: need)
        }
    }
}
